//! The subset of CBOR (RFC 8949) needed to hash an audit entry. Deliberately independent of the product's
//! encoder.

/// A CBOR array that is encoded item by item.
pub(super) struct Array {
    bytes: Vec<u8>,
}

impl Array {
    /// Starts an array with the given number of items.
    pub(super) fn of(items: u64) -> Self {
        let mut array = Self { bytes: Vec::new() };
        array.head(4, items);
        array
    }

    /// Adds a number.
    pub(super) fn number(mut self, number: u64) -> Self {
        self.head(0, number);
        self
    }

    /// Adds a text string.
    pub(super) fn text(mut self, text: &str) -> Self {
        self.head(3, text.len() as u64);
        self.bytes.extend_from_slice(text.as_bytes());
        self
    }

    /// Adds a complete nested array.
    pub(super) fn array(mut self, inner: Self) -> Self {
        self.bytes.extend(inner.bytes);
        self
    }

    pub(super) fn bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// Writes a major type and its argument in the shortest encoding.
    fn head(&mut self, major: u8, argument: u64) {
        let major = major << 5;
        let bytes = argument.to_be_bytes();
        match argument {
            0..24 => self.bytes.push(major | bytes[7]),
            24..0x100 => self.bytes.extend([major | 24, bytes[7]]),
            0x100..0x1_0000 => {
                self.bytes.push(major | 25);
                self.bytes.extend_from_slice(&bytes[6..]);
            }
            0x1_0000..0x1_0000_0000 => {
                self.bytes.push(major | 26);
                self.bytes.extend_from_slice(&bytes[4..]);
            }
            _ => {
                self.bytes.push(major | 27);
                self.bytes.extend_from_slice(&bytes);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_strings_match_the_rfc_examples() {
        let of = |number| hex::encode(&Array::of(1).number(number).bytes()[1..]);
        for (number, expected) in [
            (0, "00"),
            (23, "17"),
            (24, "1818"),
            (1000, "1903e8"),
            (1_000_000, "1a000f4240"),
            (1_000_000_000_000, "1b000000e8d4a51000"),
        ] {
            assert_eq!(of(number), expected);
        }
        assert_eq!(hex::encode(Array::of(1).text("IETF").bytes()), "816449455446");
    }
}
