//! Invisible characters, which can make two different names look the same.

/// Whether a character has no form of its own: control characters, characters that change the
/// text's direction, and characters that Unicode lets programs leave out
/// (`Default_Ignorable_Code_Point`).
pub fn is_hidden(character: char) -> bool {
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

/// Returns a text for people, in which hidden characters show as marks.
pub fn with_marks(text: &str) -> String {
    text.chars().map(|c| if is_hidden(c) { char::REPLACEMENT_CHARACTER } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nobody_sees_shows_as_a_mark_and_letters_of_all_scripts_stay() {
        assert_eq!(with_marks("a\u{202e}b\u{200b}c\u{1b}"), "a\u{fffd}b\u{fffd}c\u{fffd}");
        for name in ["drone-1", "Größe 7", "дрон", "无人机", "طائرة", "ड्रोन"]
        {
            assert_eq!(with_marks(name), name);
        }
    }
}
