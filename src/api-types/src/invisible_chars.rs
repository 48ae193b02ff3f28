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

/// Returns whether the text has an invisible character that isn't part of an emoji.
pub fn has_invisible(text: &str) -> bool {
    with_visibility(text).any(|(_, is_visible)| !is_visible)
}

/// Returns the text for display, with each invisible character that isn't part of an emoji replaced by U+FFFD.
pub fn replace_invisible(text: &str) -> String {
    with_visibility(text)
        .map(
            |(character, is_visible)| {
                if is_visible { character } else { char::REPLACEMENT_CHARACTER }
            },
        )
        .collect()
}

/// Joins two emoji into one (Unicode TS #51).
const JOINER: char = '\u{200d}';
/// Selects the emoji form of the preceding symbol.
const EMOJI_SELECTOR: char = '\u{fe0f}';
/// Draws a key around the preceding digit.
const KEYCAP: char = '\u{20e3}';

/// Returns each character, and whether it is visible by itself or changes how an emoji looks.
fn with_visibility(text: &str) -> impl Iterator<Item = (char, bool)> {
    text.char_indices().map(|(at, character)| {
        let (before, rest) = text.split_at(at);
        let (_, after) = rest.split_at(character.len_utf8());
        let is_visible = match character {
            EMOJI_SELECTOR => before.ends_with(is_pictograph) || after.starts_with(KEYCAP),
            JOINER => {
                before.strip_suffix(EMOJI_SELECTOR).unwrap_or(before).ends_with(is_pictograph)
                    && after.starts_with(is_pictograph)
            }
            _ => !is_invisible(character),
        };
        (character, is_visible)
    })
}

/// Returns whether a character is in one of the blocks of symbols that emoji come from.
fn is_pictograph(character: char) -> bool {
    matches!(character, '\u{2190}'..='\u{2bff}' | '\u{1f000}'..='\u{1faff}')
        || "©®‼⁉™ℹ〰〽㊗㊙".contains(character)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joiners_and_selectors_are_kept_only_in_emoji() {
        for emoji in
            ["👩\u{200d}🚒", "👩🏽\u{200d}⚕\u{fe0f}", "🏳\u{fe0f}\u{200d}🌈", "1\u{fe0f}\u{20e3}"]
        {
            assert!(!has_invisible(emoji), "{emoji}");
            assert_eq!(replace_invisible(emoji), emoji);
        }
        for text in ["a\u{200d}b", "🚒\u{200d}", "\u{200d}🚒", "a\u{fe0f}", "🚒\u{fe0f}\u{fe0f}"]
        {
            assert!(has_invisible(text), "{text:?}");
        }
    }

    #[test]
    fn invisible_characters_are_replaced_and_letters_of_all_scripts_are_kept() {
        assert_eq!(replace_invisible("a\u{202e}b\u{200b}c\u{1b}"), "a\u{fffd}b\u{fffd}c\u{fffd}");
        for name in ["drone-1", "Größe 7", "дрон", "无人机", "طائرة", "ड्रोन"]
        {
            assert_eq!(replace_invisible(name), name);
        }
    }
}
