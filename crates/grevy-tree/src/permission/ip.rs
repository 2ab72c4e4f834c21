//! Addresses and networks of the `ip` scheme. Source: `IPAuthenticationProvider`.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// An address and the number of leading bits to compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Network {
    address: IpAddr,
    bits: u32,
}

impl Network {
    /// Parses `address` or `address/bits`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (address, bits) = split_at_first(text, b'/');
        let address = parse_address(address)?;
        let width = width(address);
        let bits = match bits {
            Some(bits) => bits.parse().ok().filter(|&bits| bits <= width)?,
            None => width,
        };
        Some(Self { address, bits })
    }

    /// The network of `bits` leading bits that an address is in. `None`: it has fewer bits.
    pub(super) fn around(address: IpAddr, bits: u32) -> Option<Self> {
        let rest = width(address).checked_sub(bits)?;
        let address = match address {
            IpAddr::V4(v4) => {
                let mask = u32::MAX.checked_shl(rest).unwrap_or(0);
                Ipv4Addr::from_bits(v4.to_bits() & mask).into()
            }
            IpAddr::V6(v6) => {
                let mask = u128::MAX.checked_shl(rest).unwrap_or(0);
                Ipv6Addr::from_bits(v6.to_bits() & mask).into()
            }
        };
        Some(Self { address, bits })
    }

    /// Writes the network with its first address.
    pub(super) fn whole(self) -> Option<Self> {
        Self::around(self.address, self.bits)
    }

    /// The number of leading bits to compare.
    pub(super) fn bits(&self) -> u32 {
        self.bits
    }

    /// Whether `address` is in this network. An address of the other family never is.
    pub(super) fn contains(self, address: &str) -> bool {
        match (self.address, parse_address(address)) {
            (IpAddr::V4(network), Some(IpAddr::V4(address))) => {
                let differing = network.to_bits() ^ address.to_bits();
                differing.leading_zeros() >= self.bits
            }
            (IpAddr::V6(network), Some(IpAddr::V6(address))) => {
                let differing = network.to_bits() ^ address.to_bits();
                differing.leading_zeros() >= self.bits
            }
            _ => false,
        }
    }
}

fn width(address: IpAddr) -> u32 {
    match address {
        IpAddr::V4(_) => 32,
        IpAddr::V6(_) => 128,
    }
}

/// Parses the standard notation with two differences. Octets may have leading zeros, because
/// existing lists use them. A v6 address must not embed a v4 address.
pub(super) fn parse_address(text: &str) -> Option<IpAddr> {
    match parse_v4(text) {
        Some(v4) => Some(v4.into()),
        None if text.contains('.') => None,
        None => text.parse().ok().map(IpAddr::V6),
    }
}

fn parse_v4(text: &str) -> Option<Ipv4Addr> {
    let mut octets = [0; 4];
    let mut rest = Some(text);
    for octet in &mut octets {
        let (part, behind) = split_at_first(rest?, b'.');
        *octet = part.parse().ok()?;
        rest = behind;
    }
    rest.is_none().then(|| octets.into())
}

/// Splits a text at an ASCII character, if it has one. `split_once` takes several times as long for short texts.
fn split_at_first(text: &str, ascii: u8) -> (&str, Option<&str>) {
    match text.bytes().position(|byte| byte == ascii) {
        Some(at) => (&text[..at], Some(&text[at + 1..])),
        None => (text, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syntax() {
        for (text, good) in [
            ("1.2.3.4", true),
            ("010.002.003.004", true),
            ("1.2.3.4/0", true),
            ("1.2.3.4/32", true),
            ("1.2.3.4/33", false),
            ("1.2.3.4/-1", false),
            ("1.2.3.4/", false),
            ("1.2.3.4/8/8", false),
            ("1.2.3", false),
            ("1.2.3.4.5", false),
            ("1.2.3.", false),
            ("1.2.3.256", false),
            ("1.2.3.x", false),
            ("", false),
            ("localhost", false),
            ("::", true),
            ("::1", true),
            ("1::", true),
            ("0:0:0:0:0:0:0:1", true),
            ("2001:DB8::1/128", true),
            ("2001:db8::/129", false),
            ("1:2:3:4:5:6:7", false),
            ("1:2:3:4:5:6:7:8:9", false),
            ("1::2::3", false),
            ("1:2:3:4:5:6:7:12345", false),
            ("::g", false),
            ("::ffff:1.2.3.4", false),
            ("fe80::1%eth0", false),
        ] {
            assert_eq!(Network::parse(text).is_some(), good, "{text:?}");
        }
    }

    #[test]
    fn prefixes() {
        for (network, address, expected) in [
            ("1.2.3.4", "1.2.3.4", true),
            ("1.2.3.4", "1.2.3.5", false),
            ("1.2.3.4/31", "1.2.3.5", true),
            ("1.2.3.4/31", "1.2.3.6", false),
            ("1.2.3.4/0", "200.1.1.1", true),
            ("1.2.3.4/0", "::1", false),
            ("::/0", "1.2.3.4", false),
            ("2001:db8::/33", "2001:db8:7fff::1", true),
            ("2001:db8::/33", "2001:db8:8000::1", false),
            ("::1", "0:0:0:0:0:0:0:1", true),
            ("1.2.3.4/0", "nobody", false),
        ] {
            let network = Network::parse(network).unwrap();
            assert_eq!(network.contains(address), expected, "{network:?} {address}");
        }
    }
}
