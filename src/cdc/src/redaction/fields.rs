//! The syntax of field paths, and matching them against a document's keys.

use peat_gateway_state::record::Redaction;

use crate::sinks::Invalid;

/// Maximum number of fields in all lists together; more are rejected. Each has one bit in a [`Position`].
const FIELDS_MAX: usize = u128::BITS as usize;
/// Maximum size in bytes of one field's path; a longer one is rejected.
const FIELD_BYTES_MAX: usize = 256;
/// Characters that must be escaped. Unescaped, they suggest a glob, JSONPath or a list, and a path that silently
/// matched nothing would leak the data.
const RESERVED: [(char, &str); 4] = [
    ('*', "'*' must be a whole key, as in crew.*.name"),
    ('[', "arrays need no index: crew.name applies to every element of crew"),
    (']', "arrays need no index: crew.name applies to every element of crew"),
    (',', "give each field separately"),
];

#[derive(PartialEq)]
pub(super) enum Segment {
    Any,
    Key(String),
}

/// The list that a field is in.
#[derive(Clone, Copy, PartialEq)]
enum List {
    Drop,
    Hash,
    Keep,
}

struct Field {
    path: Vec<Segment>,
    list: List,
}

/// A sink's redacted fields.
pub(super) struct Fields(Vec<Field>);

/// The fields that may still match below some value of a document.
#[derive(Clone, Copy)]
pub(super) struct Position {
    /// One bit per field.
    candidates: u128,
    /// Number of keys between the root and the value.
    depth: usize,
    /// Whether only the kept fields below the value are delivered.
    pub(super) is_restricted: bool,
}

/// What happens to the value of a key.
pub(super) enum Rule {
    Drop,
    Hash,
    /// The value is kept, except for fields inside it.
    Descend(Position),
}

impl Position {
    /// Whether no key lies between the root and this position.
    pub(super) fn is_root(self) -> bool {
        self.depth == 0
    }

    /// Returns the position, at which a list of kept fields applies only if `applies`.
    pub(super) fn restricted_if(self, applies: bool) -> Self {
        Self { is_restricted: self.is_restricted && applies, ..self }
    }

    /// Whether nothing at or below this position is redacted.
    pub(super) fn is_clear(self) -> bool {
        self.candidates == 0 && !self.is_restricted
    }
}

impl Fields {
    /// Parses and validates the lists.
    pub(super) fn parse(keep: &[String], redaction: &Redaction) -> Result<Self, Invalid> {
        let count = redaction.drop.len() + redaction.hash.len() + keep.len();
        if count > FIELDS_MAX {
            let why = format!("must have at most {FIELDS_MAX} fields, got {count}");
            return Err(Invalid::of("redact", &why));
        }
        let mut fields: Vec<Field> = Vec::new();
        for (texts, list) in
            [(&redaction.drop[..], List::Drop), (&redaction.hash, List::Hash), (keep, List::Keep)]
        {
            let setting = if list == List::Keep { "options/keep_fields" } else { "redact" };
            let reject =
                |why: String| Invalid::new(setting, format!("{} {why}", setting.replace('/', ".")));
            for text in texts {
                if text.len() > FIELD_BYTES_MAX {
                    return Err(reject(format!(
                        "has a field that is longer than {FIELD_BYTES_MAX} bytes"
                    )));
                }
                let invalid = |why: &str| reject(format!("has an invalid field {text:?}: {why}"));
                let path = parse_path(text).map_err(|why| invalid(&why))?;
                if list == List::Hash
                    && fields.iter().any(|other| other.path == path && other.list == List::Drop)
                {
                    return Err(invalid("it is both dropped and hashed; remove it from one list"));
                }
                fields.push(Field { path, list });
            }
        }
        Ok(Self(fields))
    }

    /// Returns the position of a whole document.
    pub(super) fn root(&self) -> Position {
        Position {
            candidates: self.0.iter().fold(0, |bits, _| (bits << 1) | 1),
            depth: 0,
            is_restricted: self.0.iter().any(|field| field.list == List::Keep),
        }
    }

    /// Whether any field is dropped or hashed at or below a position.
    pub(super) fn hides(&self, position: Position) -> bool {
        self.hidden_below(position).next().is_some()
    }

    /// Whether text at a position may spell out a field that is dropped or hashed below that position.
    pub(super) fn may_be_in(&self, position: Position, text: &str) -> bool {
        let is_mentioned = |segment: &Segment| match segment {
            Segment::Any => true,
            // JSON can spell any key with escapes, and must do so for some.
            Segment::Key(name) => text.contains(name) || text.contains('\\'),
        };
        self.hidden_below(position).any(|rest| rest.last().is_some_and(is_mentioned))
    }

    /// Returns the rest of each dropped or hashed path that leads through a position.
    fn hidden_below(&self, position: Position) -> impl Iterator<Item = &[Segment]> {
        let fields = self.0.iter().enumerate().filter(move |(bit, field)| {
            position.candidates & (1 << bit) != 0 && field.list != List::Keep
        });
        fields.filter_map(move |(_, field)| field.path.get(position.depth..))
    }

    /// Returns the path of each dropped or hashed field, in the order of the lists.
    pub(super) fn hidden(&self) -> impl Iterator<Item = &[Segment]> {
        self.hidden_below(self.root())
    }

    /// Returns the rule for a key of the object at `position`. If several fields match, dropping wins.
    pub(super) fn rule(&self, position: Position, key: &str) -> Rule {
        let mut below = Position { candidates: 0, depth: position.depth + 1, ..position };
        let mut is_hashed = false;
        let mut is_wanted = !position.is_restricted;
        for (bit, field) in self.0.iter().enumerate() {
            let matches = position.candidates & (1 << bit) != 0
                && field.path.get(position.depth).is_some_and(|segment| match segment {
                    Segment::Any => true,
                    Segment::Key(name) => name == key,
                });
            is_wanted |= matches && field.list == List::Keep;
            match (matches, field.path.len() == below.depth, field.list) {
                (false, ..) => {}
                (true, false, _) => below.candidates |= 1 << bit,
                (true, true, List::Keep) => below.is_restricted = false,
                (true, true, List::Hash) => is_hashed = true,
                (true, true, List::Drop) => return Rule::Drop,
            }
        }
        match (is_wanted, is_hashed) {
            (false, _) => Rule::Drop,
            (true, true) => Rule::Hash,
            (true, false) => Rule::Descend(below),
        }
    }
}

/// A character of a path, and whether a backslash precedes it.
type Character = (char, bool);

fn parse_path(text: &str) -> Result<Vec<Segment>, String> {
    if text.trim_start().starts_with("$.") {
        return Err(r"paths start without '$.'; for a key named $, write \$".to_owned());
    }
    let mut characters = Vec::new();
    let mut rest = text.chars();
    while let Some(character) = rest.next() {
        characters.push(match character {
            '\\' => {
                (rest.next().ok_or(r"it ends with a backslash; for a literal one, write \\")?, true)
            }
            _ => (character, false),
        });
    }
    characters.split(|character| *character == ('.', false)).map(parse_segment).collect()
}

fn parse_segment(characters: &[Character]) -> Result<Segment, String> {
    let is_kept = |(character, is_escaped): &Character| *is_escaped || !character.is_whitespace();
    let first = characters.iter().position(is_kept);
    let last = characters.iter().rposition(is_kept);
    let Some((first, last)) = first.zip(last) else {
        return Err(r"it has an empty key; for a dot inside a key, write \.".to_owned());
    };
    let characters = &characters[first..=last];
    if characters == [('*', false)] {
        return Ok(Segment::Any);
    }
    match RESERVED.iter().find(|(reserved, _)| characters.contains(&(*reserved, false))) {
        Some((reserved, why)) => {
            Err(format!(r"{why}; for a literal '{reserved}', write \{reserved}"))
        }
        None => Ok(Segment::Key(characters.iter().map(|(character, _)| character).collect())),
    }
}
