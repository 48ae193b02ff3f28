//! Diffs an organization, formation or sink between two views.

use std::collections::BTreeSet;

use peat_gateway_api_types::{FormationSpec, FormationView, SinkSpec, SinkView, Spec, SpecUsage};
use peat_gateway_state::ids::AppId;
use peat_gateway_state::query::record;
use peat_gateway_state::record::{
    EnrollmentToken, Formation, LastChange, Organization, OrganizationRow, Sink,
};
use peat_gateway_state::{ReadError, Reader, Space};
use serde_json::Value;

use super::ChangedPath;

/// A record that clients edit.
trait EditableRecord: PartialEq {
    fn revision(&self) -> u64;

    fn last_change(&self) -> Option<&LastChange>;

    /// Returns the API's names of the fields that differ.
    fn differences(&self, old: &Self) -> Vec<String>;
}

/// Returns the details of a row's change, without the path; `None` if clients would see no
/// difference.
pub(super) fn compare(
    space: Space,
    key: &[u8],
    before: &dyn Reader,
    now: &dyn Reader,
) -> Result<Option<ChangedPath>, ReadError> {
    Ok(match space {
        Space::Organization => {
            // The row is also written for each audit entry.
            let shown = |row: Option<OrganizationRow>| row.map(|row| row.organization);
            change(shown(record(before, space, key)?), shown(record(now, space, key)?))
        }
        Space::Formation => {
            change::<Formation>(record(before, space, key)?, record(now, space, key)?)
        }
        Space::Sink => change::<Sink>(record(before, space, key)?, record(now, space, key)?),
        _ => Some(ChangedPath::default()),
    })
}

/// Returns the token's formation if the row is an enrollment token.
pub(super) fn formation_of_token(
    space: Space,
    key: &[u8],
    now: &dyn Reader,
) -> Result<Option<AppId>, ReadError> {
    if space != Space::EnrollmentToken {
        return Ok(None);
    }
    Ok(record::<EnrollmentToken>(now, space, key)?.map(|token| token.app_id))
}

fn change<T: EditableRecord>(old: Option<T>, new: Option<T>) -> Option<ChangedPath> {
    // A client may have read an object that was created and deleted between the two views.
    let Some(new) = new else {
        return Some(ChangedPath { deleted: true, below: true, ..ChangedPath::default() });
    };
    if old.as_ref() == Some(&new) {
        return None;
    }
    let revision = new.revision();
    // Counters change without a new revision or an author.
    let is_edit = old.as_ref().is_none_or(|old| old.revision() != revision);
    let differences = old.iter().flat_map(|old| new.differences(old));
    Some(ChangedPath {
        revision: is_edit.then_some(revision),
        by: new.last_change().filter(|_| is_edit).map(|changed| changed.by.clone()),
        fields: differences.collect(),
        ..ChangedPath::default()
    })
}

impl EditableRecord for Organization {
    fn revision(&self) -> u64 {
        self.revision
    }

    fn last_change(&self) -> Option<&LastChange> {
        self.changed.as_ref()
    }

    fn differences(&self, old: &Self) -> Vec<String> {
        flagged([
            ("display_name", self.display_name != old.display_name),
            ("quotas", self.quotas != old.quotas),
        ])
    }
}

impl EditableRecord for Formation {
    fn revision(&self) -> u64 {
        self.revision
    }

    fn last_change(&self) -> Option<&LastChange> {
        self.changed.as_ref()
    }

    fn differences(&self, old: &Self) -> Vec<String> {
        let others = flagged([("documents", self.documents != old.documents)]);
        let spec = |formation: &Self| FormationSpec::from(&FormationView::new(formation.clone()));
        [settings(spec(old), spec(self)), others].concat()
    }
}

impl EditableRecord for Sink {
    fn revision(&self) -> u64 {
        self.revision
    }

    fn last_change(&self) -> Option<&LastChange> {
        self.changed.as_ref()
    }

    fn differences(&self, old: &Self) -> Vec<String> {
        let others = flagged([
            ("sink_type", self.sink_type != old.sink_type),
            ("credentials", self.credentials_set_at != old.credentials_set_at),
        ]);
        let spec = |sink: &Self| SinkSpec::from(&SinkView::new(sink.clone(), Value::Null));
        [settings(spec(old), spec(self)), others].concat()
    }
}

/// Returns the names of the settings that differ.
fn settings<S: Spec>(old: S, new: S) -> Vec<String> {
    let [old, new] = [old, new].map(|spec| spec.fields_for(SpecUsage::File));
    let names: BTreeSet<_> = old.keys().chain(new.keys()).collect();
    names.into_iter().filter(|name| old.get(*name) != new.get(*name)).cloned().collect()
}

fn flagged<const N: usize>(fields: [(&str, bool); N]) -> Vec<String> {
    fields.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name.to_owned()).collect()
}
