//! Compares what two redactions let a destination learn.

use peat_gateway_api_types::EventOptions;
use peat_gateway_state::record::Redaction;

/// Describes each way in which a destination may learn more about a field or a device than under the old settings.
pub fn exposures(
    old: &Redaction,
    old_options: &EventOptions,
    new: &Redaction,
    new_options: &EventOptions,
) -> Vec<String> {
    let mut found = Vec::new();
    for field in old.drop.iter().chain(&old.hash).filter(|field| !new.drop.contains(field)) {
        match (old.drop.contains(field), new.hash.contains(field)) {
            (true, true) => found.push(format!(
                "delivers a hash of the field '{field}', which is currently dropped"
            )),
            (true, false) => {
                found.push(format!("exposes the field '{field}', which is currently dropped"))
            }
            (false, false) => {
                found.push(format!("exposes the field '{field}', which is currently hashed"))
            }
            (false, true) => {}
        }
    }
    // A hash covers the whole value, including the fields inside it that are dropped or not kept.
    for field in new.hash.iter().filter(|field| !old.hash.contains(field)) {
        let mut partial = old.drop.iter().chain(&old_options.keep_fields);
        if partial.any(|inner| may_contain(field, inner)) {
            found.push(format!(
                "delivers a hash of the whole field '{field}', of which parts are currently dropped"
            ));
        }
    }
    match added(&old_options.keep_fields, &new_options.keep_fields, PartialEq::eq) {
        Added::Nothing => {}
        Added::All => {
            found.push("exposes all fields, of which only some are currently kept".to_owned())
        }
        Added::Some(fields) => found.extend(
            fields
                .iter()
                .map(|field| format!("exposes the field '{field}', which currently isn't kept")),
        ),
    }
    if new_options.devices && !old_options.devices {
        found.push("exposes the devices, with their labels and states".to_owned());
    }
    found
}

/// Whether the path `inner` may lead to a field inside the one at `outer`.
fn may_contain(outer: &str, inner: &str) -> bool {
    let outer = keys(outer);
    let inner = keys(inner);
    let may_match = |(one, other): (&String, &String)| one == other || one == "*" || other == "*";
    outer.len() < inner.len() && outer.iter().zip(&inner).all(may_match)
}

/// Splits a path at its unescaped dots. Dropping whitespace and escapes can only make more keys equal.
fn keys(path: &str) -> Vec<String> {
    let mut keys = Vec::new();
    let mut key = String::new();
    let mut characters = path.chars();
    while let Some(character) = characters.next() {
        match character {
            '.' => keys.push(std::mem::take(&mut key)),
            '\\' => key.extend(characters.next()),
            _ => key.push(character),
        }
    }
    keys.push(key);
    keys.iter().map(|key| key.trim().to_owned()).collect()
}

/// What a new list selects beyond an old one, if an empty list selects everything.
pub enum Added<'l, T> {
    /// The old list already selects whatever the new one does.
    Nothing,
    /// The items of the new list that no old item covers.
    Some(Vec<&'l T>),
    /// The new list is empty, which lifts the old one's restriction.
    All,
}

/// Compares two lists. `includes` says whether an old item covers a new one.
pub fn added<'l, T>(old: &[T], new: &'l [T], includes: impl Fn(&T, &T) -> bool) -> Added<'l, T> {
    let others: Vec<&T> =
        new.iter().filter(|new| !old.iter().any(|old| includes(old, new))).collect();
    match (old, new) {
        ([], _) => Added::Nothing,
        (_, []) => Added::All,
        _ if others.is_empty() => Added::Nothing,
        _ => Added::Some(others),
    }
}
