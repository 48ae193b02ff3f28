//! Invisible characters, which can make two different names look the same.

/// Returns whether a character is invisible: a control character, a text direction control, or a Unicode
/// `Default_Ignorable_Code_Point`.
pub fn is_invisible(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{ad}'
                | '\u{34f}'
                | '\u{61c}'
                | '\u{115f}'..='\u{1160}'
                | '\u{17b4}'..='\u{17b5}'
                | '\u{180b}'..='\u{180f}'
                | '\u{200b}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{3164}'
                | '\u{fe00}'..='\u{fe0f}'
                | '\u{feff}'
                | '\u{ffa0}'
                | '\u{fff0}'..='\u{fffb}'
                | '\u{1bca0}'..='\u{1bca3}'
                | '\u{1d173}'..='\u{1d17a}'
                | '\u{e0000}'..='\u{e0fff}'
        )
}

/// Returns the text for display, with each invisible character replaced by U+FFFD.
pub fn replace_invisible(text: &str) -> String {
    text.chars().map(|c| if is_invisible(c) { char::REPLACEMENT_CHARACTER } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invisible_characters_are_replaced_and_letters_of_all_scripts_are_kept() {
        assert_eq!(replace_invisible("a\u{202e}b\u{200b}c\u{1b}"), "a\u{fffd}b\u{fffd}c\u{fffd}");
        for name in ["drone-1", "Größe 7", "дрон", "无人机", "طائرة", "ड्रोन"]
        {
            assert_eq!(replace_invisible(name), name);
        }
    }
}
