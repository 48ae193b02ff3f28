//! Reads keys and certificates that people paste.

/// Parses hexadecimal as other tools print it: in uppercase, in groups, or with a `0x` prefix.
pub(crate) fn hexadecimal(text: &str) -> Result<String, String> {
    let text = text.trim().trim_start_matches("0x").to_ascii_lowercase();
    let digits: String =
        text.chars().filter(|c| !c.is_whitespace() && !":-".contains(*c)).collect();
    if digits.chars().all(|digit| digit.is_ascii_hexdigit()) {
        Ok(digits)
    } else {
        Err("it contains non-hexadecimal characters".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hexadecimal_digits_may_be_grouped_and_uppercase() {
        for text in ["ab01", "AB01", "AB:01", "0xAB01", " ab 01\n"] {
            assert_eq!(hexadecimal(text).as_deref(), Ok("ab01"), "{text}");
        }
        assert!(hexadecimal("ab0x").is_err());
    }
}
