//! The memory that the operator grants to the server, where the system would allow more.

use std::sync::LazyLock;
use tracing::warn;

const VARIABLE: &str = "GREVY_MEMORY";
/// Fewest bytes with which a server runs. A smaller number probably lacks its unit.
const LEAST: u64 = 32 << 20;

/// Returns the granted bytes. Warns once of a value that is no size.
pub(super) fn memory() -> Option<u64> {
    static GRANTED: LazyLock<Option<u64>> = LazyLock::new(|| {
        let value = std::env::var_os(VARIABLE).filter(|value| !value.is_empty())?;
        let bytes = value.to_str().and_then(parse);
        if bytes.is_none() {
            warn!("ignoring {VARIABLE}={value:?}: give a size of at least 32M, such as 512M or 2G");
        }
        bytes
    });
    *GRANTED
}

/// Reads bytes, or a size as in `-Xmx` and in Kubernetes. All units are powers of 1,024.
fn parse(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit: u64 = match text[number.len()..].trim_end_matches('b') {
        "" => 1,
        "k" | "ki" => 1 << 10,
        "m" | "mi" => 1 << 20,
        "g" | "gi" => 1 << 30,
        _ => return None,
    };
    let bytes = unit.checked_mul(number.trim_end().parse().ok()?)?;
    (bytes >= LEAST).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_in_the_usual_spellings() {
        for text in ["1073741824", "1048576k", "1024M", "1Gi", " 1 GiB\n", "1gb"] {
            assert_eq!(parse(text), Some(1 << 30), "{text}");
        }
    }

    #[test]
    fn tiny_and_malformed_sizes_are_rejected() {
        for text in ["512", "0G", "-1G", "1.5G", "G", "1ä", "99999999999G"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
