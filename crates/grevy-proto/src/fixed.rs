//! Records of a fixed length, which every reply and transaction has.
//!
//! Encoding field by field checks the room and stores the length for each field. These records make room
//! once, and then fill it.

/// A field that always has the same number of bytes.
pub(crate) trait Fixed: Copy {
    /// The number of bytes.
    const LEN: usize;

    /// Writes the field into `place`, which is [`Self::LEN`] bytes long.
    fn put(self, place: &mut [u8]);
}

macro_rules! number {
    ($type:ty) => {
        impl Fixed for $type {
            const LEN: usize = size_of::<Self>();

            #[inline]
            fn put(self, place: &mut [u8]) {
                place.copy_from_slice(&self.to_be_bytes());
            }
        }
    };
}
number!(i32);
number!(i64);

impl Fixed for bool {
    const LEN: usize = 1;

    #[inline]
    fn put(self, place: &mut [u8]) {
        place[0] = u8::from(self);
    }
}

/// Writes a field at the beginning of `room`, and returns the rest.
#[inline]
pub(crate) fn put<T: Fixed>(field: T, room: &mut [u8]) -> &mut [u8] {
    let (place, rest) = room.split_at_mut(T::LEN);
    field.put(place);
    rest
}

/// Declares a record like `record!`. All of its fields must be [`Fixed`].
macro_rules! fixed_record {
    ($(#[$meta:meta])* pub struct $name:ident {
        $($(#[$field_meta:meta])* pub $field:ident: $type:ty,)*
    }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub struct $name {
            $($(#[$field_meta])* pub $field: $type,)*
        }
        impl $crate::jute::Encode for $name {
            #[inline]
            fn encode(&self, out: &mut alloc::vec::Vec<u8>) {
                const LEN: usize = 0 $(+ <$type as $crate::fixed::Fixed>::LEN)*;
                let start = out.len();
                out.extend_from_slice(&[0; LEN]);
                let room = &mut out[start..][..LEN];
                $(let room = $crate::fixed::put(self.$field, room);)*
                debug_assert!(room.is_empty());
            }
        }
        $crate::record!(@decode $name { $($field: $type,)* });
    };
}

#[cfg(test)]
mod tests {
    use crate::{Decode, Encode, Zxid};

    fixed_record! {
        /// A record with each kind of field.
        pub struct Each {
            /// Four bytes.
            pub int: i32,
            /// One byte.
            pub flag: bool,
            /// Eight bytes.
            pub zxid: Zxid,
        }
    }

    #[test]
    fn fields_are_appended_in_order_with_their_high_bytes_first() {
        let record = Each {
            int: -2,
            flag: true,
            zxid: Zxid(0x1_0000_0203),
        };
        let mut out = alloc::vec![9];
        record.encode(&mut out);
        assert_eq!(out, [9, 255, 255, 255, 254, 1, 0, 0, 0, 1, 0, 0, 2, 3]);
        assert_eq!(Each::from_bytes(&out[1..]), Ok(record));
    }
}
