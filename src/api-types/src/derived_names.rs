//! Names for resources that have none of their own. The admin UI derives the same ones.

/// Number of characters of a generated ID that make a derived name unique. They are from its random part.
const ID_SUFFIX_CHARACTERS: usize = 6;

/// Returns a sink's name, or for an unnamed sink one such as `sink-7f3k2q`.
pub fn sink_name(name: Option<&str>, sink_id: &str) -> String {
    name.map_or_else(|| derived_name("sink", sink_id), str::to_owned)
}

/// Returns the prefix, a hyphen, and the end of a generated ID in lowercase.
pub fn derived_name(prefix: &str, id: &str) -> String {
    let suffix = id.get(id.len().saturating_sub(ID_SUFFIX_CHARACTERS)..).unwrap_or(id);
    format!("{prefix}-{}", suffix.to_ascii_lowercase())
}
