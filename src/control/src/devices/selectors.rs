//! Validates selectors, and changes what is expected of the devices that they match.

use std::collections::BTreeMap;

use peat_gateway_documents::query::Selector;
use peat_gateway_state::command::PresenceChange;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{Expectation, SELECTORS_MAX};

use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Kind};

/// A formation's stored selectors.
type Stored = BTreeMap<String, Expectation>;

/// Parses the selector of a listing or a query. An empty one is the same as none.
///
/// # Errors
/// `invalid_query`, or the caller may not see the names and labels by which it selects.
pub(super) fn of_listing(
    call: &Call,
    org: &str,
    app: &str,
    text: Option<&str>,
) -> Result<Option<Selector>, Error> {
    let Some(text) = text.filter(|text| !text.trim().is_empty()) else { return Ok(None) };
    authorize(&call.caller, Operation::ReadCertificate, Resource::Formation(org, app))?;
    Selector::parse(text).map(Some).map_err(|why| {
        Error::new(Kind::Invalid, "invalid_query", format!("the query parameter 'selector' {why}"))
    })
}

/// Parses a selector that is to be stored.
///
/// # Errors
/// `invalid_settings`.
pub(crate) fn standing(text: &str) -> Result<Selector, Error> {
    Selector::parse_standing(text).map_err(|why| {
        Error::field(code::INVALID_SETTINGS, "/selector", format!("the selector {why}"))
    })
}

/// Returns the changes that set a selector's interval and muting. 0 removes either.
///
/// # Errors
/// The selector is invalid, or has nothing to remove, in which case the devices would keep what another one gives them.
pub(super) fn change(
    stored: &Stored,
    text: &str,
    interval_ms: Option<u64>,
    mute_ms: Option<u64>,
) -> Result<Vec<PresenceChange>, Error> {
    let text = spelling(stored, text)?;
    let is_removal = interval_ms.into_iter().chain(mute_ms).all(|ms| ms == 0);
    if is_removal && !stored.is_empty() && !stored.contains_key(&text) {
        let known = Vec::from_iter(stored.keys().map(String::as_str)).join("`, `");
        let detail = format!("nothing is set for this selector; the formation has `{known}`");
        return Err(Error::field(code::INVALID_SETTINGS, "/selector", detail));
    }
    let interval =
        interval_ms.map(|ms| PresenceChange::SelectorInterval(text.clone(), unless_zero(ms)));
    let mute = mute_ms.map(|ms| PresenceChange::SelectorMute(text, unless_zero(ms)));
    Ok(interval.into_iter().chain(mute).collect())
}

/// Returns the changes that give exactly these selectors an interval.
pub(super) fn replace_intervals(
    stored: &Stored,
    wanted: &BTreeMap<String, u64>,
) -> Result<Vec<PresenceChange>, Error> {
    if wanted.len() > SELECTORS_MAX {
        let detail =
            format!("a formation can have intervals for at most {SELECTORS_MAX} selectors");
        return Err(Error::field(code::INVALID_SETTINGS, "/selector_intervals_ms", detail));
    }
    let mut intervals: BTreeMap<String, Option<u64>> =
        stored.keys().map(|text| (text.clone(), None)).collect();
    for (text, ms) in wanted {
        standing(text)?;
        // The spelling is kept, so that a file and the formation compare as equal afterward.
        intervals.insert(text.clone(), unless_zero(*ms));
    }
    intervals.retain(|text, ms| stored.get(text).and_then(|one| one.interval_ms) != *ms);
    Ok(intervals.into_iter().map(|(text, ms)| PresenceChange::SelectorInterval(text, ms)).collect())
}

/// Returns the text under which an equal selector is stored, or else this one.
fn spelling(stored: &Stored, text: &str) -> Result<String, Error> {
    let selector = standing(text)?;
    let text = text.trim();
    let is_equal = |known: &&String| Selector::parse(known).is_ok_and(|known| known == selector);
    let equal = stored.keys().find(is_equal).filter(|_| !stored.contains_key(text));
    Ok(equal.map_or(text, String::as_str).to_owned())
}

pub(super) fn unless_zero(ms: u64) -> Option<u64> {
    (ms > 0).then_some(ms)
}
