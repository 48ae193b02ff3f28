//! The order in which people expect names: `unit-2` before `Unit-10`.

/// Returns a key that sorts names without regard to letter case, and each run of digits by its value.
///
/// The key is text, so that a pagination cursor can hold it. A number is preceded by its length, which sorts first.
pub fn natural_key(name: &str) -> String {
    let characters = Vec::from_iter(name.to_lowercase().chars());
    let mut key = String::new();
    for run in characters.chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit()) {
        if !run.iter().all(char::is_ascii_digit) {
            key.extend(run);
            continue;
        }
        let digits = String::from_iter(run.iter().skip_while(|digit| **digit == '0'));
        // The leading zero keeps numbers where digits are among the other characters.
        key.push('0');
        key.push(char::from(b'0'.saturating_add(u8::try_from(digits.len()).unwrap_or(u8::MAX))));
        key.push_str(&digits);
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_sort_by_value_and_letters_without_case() {
        let sorted = [
            "",
            "0",
            "9",
            "100000000000000000000000",
            "a",
            "Unit",
            "unit-2",
            "unit-2.9",
            "unit-2.10",
            "UNIT-003",
            "unit-10",
            "unit-a",
            "unit2",
            "ü1",
        ];
        for pair in sorted.windows(2) {
            assert!(natural_key(pair[0]) < natural_key(pair[1]), "{pair:?}");
        }
    }
}
