//! The kinds of rows. [`Space`] can't grow, so newer kinds share the key spaces of older ones.
//!
//! ```text
//!                 ┌─► the markers in its keys
//!   declaration ──┼─► its name in `snapshot inspect`
//!   of a kind     ├─► the ranges that are removed with its owner
//!                 └─► the ranges that a move carries
//! ```

mod layout;
mod table;

pub(crate) use table::*;

use self::layout::Part;
use super::{KeyRange, full_range};
use crate::codec::{Key, after_prefix};
use crate::ids::{AppId, OrgId};
use crate::space::Space;

/// The declaration of a kind of row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowKind {
    /// The name shown to operators.
    pub name: &'static str,
    /// The key space that has the rows.
    pub space: Space,
    /// What the rows belong to.
    pub owner: Owner,
    /// What happens to the rows when their owner is deleted.
    pub removal: Removal,
    /// What limits the number of rows.
    pub bound: Bound,
    export: Export,
    layout: &'static [Part],
}

/// What rows belong to. Deleting an owner also deletes the owners within it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The cluster, which is never deleted.
    Cluster,
    /// An organization, or the platform if the key allows that.
    Organization,
    /// An identity provider.
    Provider,
    /// A sink.
    Sink,
    /// A formation.
    Formation,
    /// A device. It is deleted only with its formation; other commands choose which of its rows to remove.
    Device,
    /// A document, which is deleted like a device.
    Document,
}

/// What happens to rows when their owner is deleted. Changing it for existing rows needs a version gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// The entry that deletes the owner removes them. Their keys must begin with its IDs.
    Immediate,
    /// Like `Immediate`, but they can take gigabytes, so an organization or formation is freed of them in steps.
    InSteps,
    /// The command removes them itself, because their keys don't name the owner, or other rows depend on them.
    ByCommand,
    /// They outlive the owner.
    Never,
}

/// What limits the number of rows of a kind. Each bound is a line in `docs/reference/limits.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bound {
    /// There are a few per cluster or node.
    PerCluster,
    /// There are a few per organization.
    PerOrganization,
    /// There are a few per formation or sink, which have quotas.
    PerResource,
    /// The limits of devices, tokens and requests.
    Enrollment,
    /// The limits of providers, roles and credentials.
    Access,
    /// The limits of dead letters and of queued commands.
    Queues,
    /// They expire.
    Expiration,
    /// The quotas of the journal and of documents.
    Quotas,
    /// History retention, if it is on.
    HistoryRetention,
    /// Audit retention, if it is on.
    AuditRetention,
    /// Nothing, because dropping a row would undo an operator's decision or hide a gap.
    Unbounded,
}

/// Which rows of a kind an organization's move carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Export {
    Nothing,
    /// The organization's.
    Own,
    /// The organization's, and the platform's, on which its access may depend.
    WithPlatform,
    /// All, except those that `transit` leaves out by what they refer to.
    All,
}

impl RowKind {
    /// Returns the kind of a row; `None` if this build writes no such key.
    pub fn of(space: Space, key: &[u8]) -> Option<&'static Self> {
        Self::ALL.iter().find(|kind| kind.has(space, key))
    }

    /// Whether a row is of this kind.
    pub fn has(&self, space: Space, key: &[u8]) -> bool {
        self.space == space && layout::matches(self.layout, key)
    }

    /// Returns the start of the keys with these first IDs, including the markers that follow them.
    pub fn prefix(&self, ids: &[&str]) -> Key {
        layout::prefix(self.layout, ids)
    }

    /// Returns the start of the keys of a formation's rows.
    pub(super) fn in_formation(&self, org: &OrgId, app: &AppId) -> Key {
        self.prefix(&[org.as_str(), app.as_str()])
    }

    /// Returns the record ID to which an encrypted secret is bound: the component after the organization.
    pub(super) fn record_id(&self, id: &str) -> String {
        self.layout[1].component(id).into_owned()
    }

    /// Returns the starts of the keys that an organization's move carries.
    pub(crate) fn exported_prefixes(&self, org: &OrgId) -> Vec<Vec<u8>> {
        let prefix = |ids: &[&str]| self.prefix(ids).into_bytes();
        match self.export {
            Export::Nothing => Vec::new(),
            Export::Own => vec![prefix(&[org.as_str()])],
            Export::WithPlatform => vec![prefix(&[""]), prefix(&[org.as_str()])],
            Export::All => vec![prefix(&[])],
        }
    }
}

impl Owner {
    /// Whether this is `other`, or is deleted with it.
    pub fn is_within(self, other: Self) -> bool {
        let parent = match self {
            Self::Cluster => None,
            Self::Organization => Some(Self::Cluster),
            Self::Provider | Self::Sink | Self::Formation => Some(Self::Organization),
            Self::Device | Self::Document => Some(Self::Formation),
        };
        self == other || parent.is_some_and(|parent| parent.is_within(other))
    }

    /// Returns the ranges that are removed in one way with the owner that has these IDs, in the order of declaration.
    pub fn ranges(self, ids: &[&str], removal: Removal) -> Vec<(Space, KeyRange)> {
        let kinds = RowKind::ALL.iter();
        let removed = kinds.filter(|kind| kind.owner.is_within(self) && kind.removal == removal);
        disjoint_ranges(removed.map(|kind| (kind.space, kind.prefix(ids).into_bytes())))
    }
}

impl Space {
    /// Returns the name of a row's kind, or this key space's if the kind is unknown.
    pub fn row_kind(self, key: &[u8]) -> &'static str {
        RowKind::of(self, key).map_or_else(|| self.name(), |kind| kind.name)
    }

    /// Returns the ranges that may have rows for an organization's move, in key order.
    pub(crate) fn exported_ranges(self, org: &OrgId) -> Vec<KeyRange> {
        let kinds = RowKind::ALL.iter().filter(|kind| kind.space == self);
        let prefixes = kinds.flat_map(|kind| kind.exported_prefixes(org));
        let mut ranges = disjoint_ranges(prefixes.map(|prefix| (self, prefix)));
        ranges.sort();
        ranges.into_iter().map(|(_, range)| range).collect()
    }
}

/// Returns the range of each prefix that no other one covers, so that no row is visited twice.
fn disjoint_ranges(prefixes: impl Iterator<Item = (Space, Vec<u8>)>) -> Vec<(Space, KeyRange)> {
    let mut kept: Vec<(Space, Vec<u8>)> = Vec::new();
    for (space, prefix) in prefixes {
        if !kept.iter().any(|(other, start)| *other == space && prefix.starts_with(start)) {
            kept.retain(|(other, start)| *other != space || !start.starts_with(&prefix));
            kept.push((space, prefix));
        }
    }
    kept.into_iter().map(|(space, prefix)| (space, range_of(prefix))).collect()
}

fn range_of(prefix: Vec<u8>) -> KeyRange {
    if prefix.is_empty() {
        return full_range();
    }
    let end = after_prefix(&prefix);
    (prefix, end)
}
