//! Decides which audit entries a search matches.

use peat_gateway_api_types::derived_names::sink_name;
use peat_gateway_state::audit_text::AuditTarget;
use peat_gateway_state::description::{
    DEVICE_NAME_DETAIL, RESOURCE_NAME_DETAIL, device_names, resource_name,
};
use peat_gateway_state::record::{AuditAction, AuditDetail, AuditEntry};
use peat_gateway_state::{ReadError, Reader};

/// The details that hold a name of an entry's target.
const NAMING_DETAILS: [&str; 3] = [RESOURCE_NAME_DETAIL, "name", "label"];

/// A search filter. An entry must match every condition that is set.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Search {
    /// A formation, with its certificates, tokens and documents.
    pub app: Option<String>,
    /// A substring of the principal or of a person's `actor_id`, in lowercase.
    pub actor: Option<String>,
    /// Any of these actions; empty for all.
    pub actions: Vec<AuditAction>,
    /// A target, including everything nested under it, or a target as the UI abbreviates it.
    pub target: Option<String>,
    /// A result, or `refused` to match any rejection.
    pub result: Option<String>,
    /// The request ID.
    pub request_id: Option<String>,
    /// A substring of the target or of a detail, or the full hash, in lowercase.
    pub text: Option<String>,
    /// Entries written at or after this Unix time in ms.
    pub from: Option<u64>,
    /// Entries written before this Unix time in ms.
    pub until: Option<u64>,
    /// Entries with a number greater than this.
    pub after: Option<u64>,
    /// Entries with a number less than this.
    pub before: Option<u64>,
}

impl Search {
    pub(super) fn is_only_a_range(&self) -> bool {
        let Self { from, until, after, before, .. } = *self;
        *self == Self { from, until, after, before, ..Self::default() }
    }

    pub(super) fn matches(
        &self,
        reader: &dyn Reader,
        entry: &AuditEntry,
    ) -> Result<bool, ReadError> {
        let Self { app, actor, actions, target, result, request_id, text, from, until, .. } = self;
        let is_rejected = !matches!(entry.result.as_str(), "done" | "decided");
        let has_action = actions.is_empty() || actions.iter().any(|action| entry.is(*action));
        let is_candidate = has_action
            && app
                .as_ref()
                .is_none_or(|app| AuditTarget::parse(&entry.target).formation() == Some(app))
            && result.as_ref().is_none_or(|result| {
                *result == entry.result || (result == "refused" && is_rejected)
            })
            && from.is_none_or(|from| entry.time >= from)
            && until.is_none_or(|until| entry.time < until)
            && request_id.as_ref().is_none_or(|id| *id == entry.actor.request_id)
            && actor.as_ref().is_none_or(|part| {
                let names = entry.detail(AuditDetail::ACTOR_ID).into_iter();
                names
                    .chain([entry.actor.principal.as_str()])
                    .any(|name| name.to_lowercase().contains(part))
            });
        if !is_candidate || (target.is_none() && text.is_none()) {
            return Ok(is_candidate);
        }
        let targets = targets(reader, entry)?;
        let devices = devices(reader, entry)?;
        let has_target = |parent: &String| {
            targets.iter().any(|one| is_within(one, parent) || is_abbreviated_as(one, parent))
                || devices.iter().any(|name| is_device(parent, entry, name))
        };
        let has_text = |part: &String| {
            mentions(entry, &targets, part)
                || devices.iter().any(|name| name.to_lowercase().contains(part))
        };
        Ok(target.as_ref().is_none_or(has_target) && text.as_ref().is_none_or(has_text))
    }
}

/// Returns the names that the devices in an entry had, or have now. Entries before cluster version 11 have only keys.
fn devices(reader: &dyn Reader, entry: &AuditEntry) -> Result<Vec<String>, ReadError> {
    let details = entry.details.as_deref().unwrap_or_default();
    let recorded = details.iter().filter(|detail| detail.name == DEVICE_NAME_DETAIL);
    let current = device_names(reader, &entry.target, details)?;
    let current = current.iter().map(ToString::to_string);
    Ok(recorded.map(|detail| detail.value.clone()).chain(current).collect())
}

/// Returns whether `target` is the certificate of the device with this name, in an entry's formation.
fn is_device(target: &str, entry: &AuditEntry, name: &str) -> bool {
    let formation = AuditTarget::parse(&entry.target).path.split('/').skip(1).take(2);
    let parts = ["certificate"].into_iter().chain(formation).chain([name]);
    target.trim_end_matches('/').splitn(4, '/').eq(parts)
}

/// Returns an entry's target, and the same with each name that its resource has or had in place of a generated ID.
fn targets(reader: &dyn Reader, entry: &AuditEntry) -> Result<Vec<String>, ReadError> {
    let mut targets = vec![entry.target.clone()];
    if let Some((id, current)) = resource_name(reader, &entry.target)? {
        let details = entry.details.iter().flatten();
        let naming = details.filter(|detail| NAMING_DETAILS.contains(&detail.name.as_str()));
        let recorded = naming.flat_map(|detail| detail.before.iter().chain([&detail.value]));
        let noted = AuditTarget::parse(&entry.target).api_token_name();
        let names = recorded.chain(&current).map(String::as_str).chain(noted);
        targets.extend(names.map(|name| entry.target.replacen(id, name, 1)));
        if entry.target.starts_with("sink/") {
            targets.push(entry.target.replacen(id, &sink_name(None, id), 1));
        }
    }
    Ok(targets)
}

/// Returns whether a target is `parent` or is nested under it. A colon precedes a document's ID, and the note
/// in a sink's target.
fn is_within(target: &str, parent: &str) -> bool {
    let rest = target.strip_prefix(parent.trim_end_matches('/'));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', ':']))
}

/// Returns whether `shown` is a target without its kind, or only its note. An ellipsis stands for the middle of an ID.
fn is_abbreviated_as(target: &str, shown: &str) -> bool {
    let without_kind = target.split_once('/').map(|(_, rest)| rest);
    let note = AuditTarget::parse(target).note;
    [without_kind, note].into_iter().flatten().any(|text| {
        let mut parts = shown.split('…');
        let Some(mut rest) = parts.next().and_then(|first| text.strip_prefix(first)) else {
            return false;
        };
        for part in parts {
            let Some((_, after)) = rest.split_once(part) else { return false };
            rest = after;
        }
        rest.is_empty()
    })
}

fn mentions(entry: &AuditEntry, targets: &[String], part: &str) -> bool {
    let details = entry.details.iter().flatten();
    let texts =
        details.flat_map(|detail| [&detail.name, &detail.value].into_iter().chain(&detail.before));
    texts.chain(targets).any(|text| text.to_lowercase().contains(part))
        || entry.hash.to_string() == part
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_found_in_each_abbreviated_form() {
        let target = "token/acme/field/0123456789abcdef0123456789abcdef: trucks";
        for shown in ["trucks", "acme/field/01234567…abcdef: trucks"] {
            assert!(is_abbreviated_as(target, shown), "{shown}");
        }
        for other in ["truck", "acme", "acme/field/01234567…ffffff: trucks", "field/0…: trucks"]
        {
            assert!(!is_abbreviated_as(target, other), "{other}");
        }
    }
}
