//! The rule for unrelated histories: which version of a document the gateway shows (ADR 0040, INV-12).
//!
//! A version that is provably newer replaces the current one, and one that is provably older is ignored. Without proof,
//! the rule asks two questions. May the reported version be an old copy? Then it doesn't become current. Does a device
//! still stand for the other version? Then the document is diverged.

use std::cmp::Ordering;

/// What the reporting device held before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Position {
    /// The device hasn't reported the document to this leader.
    #[default]
    Unknown,
    /// The current version, or an ancestor of it.
    Current,
    /// An alternative of a diverged document.
    Alternative,
    /// A version that has been replaced.
    Superseded,
}

/// What the reporting device does with the document, as far as the gateway has learned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Its versions are the source of the others' copies.
    Writer,
    /// It passes on what another device writes.
    Relay,
    /// There is no evidence either way.
    Unknown,
}

/// Whether the mesh may carry old versions that the gateway has never seen, which look like new writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Gap {
    /// Every version has arrived live.
    #[default]
    None,
    /// The first version arrived in a backlog, and may have had predecessors.
    Possible,
    /// The document has changed while the gateway wasn't watching.
    Certain,
}

/// What the document's writer holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Writer {
    /// The current version, and it is connected.
    Connected,
    /// The current version, when it was last connected.
    Absent,
    /// Another version, because the current one came through a relay.
    Behind,
}

/// The inputs to the rule for a reported version that has a separate history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    /// How the reported version compares with the current one, if anything proves that.
    pub order: Option<Ordering>,
    /// Whether the device keeps reporting new versions that are older by their version field, as after a reset of its
    /// clock or counter.
    pub is_reset: bool,
    /// Whether a device may have written the version in place of the current one. Nobody wrote a merge or a revert.
    pub is_write: bool,
    /// Whether the version appeared while the device was connected, rather than in its backlog.
    pub is_live: bool,
    /// Whether the device keeps reporting versions that nobody else has, which no stale copies would explain.
    pub is_source: bool,
    pub position: Position,
    pub role: Role,
    pub writer: Writer,
    pub gap: Gap,
    /// Whether another device is known to hold the current version.
    pub is_held: bool,
    /// Whether such a device is connected.
    pub is_held_by_connected: bool,
}

impl Report {
    /// Whether the device passes on another device's versions.
    pub(crate) fn is_relayed(self) -> bool {
        self.role == Role::Relay && !self.is_source
    }

    /// Whether the version may be one that the writer has replaced already.
    fn may_be_old(self) -> bool {
        let is_contradicted = match self.writer {
            Writer::Connected if self.is_relayed() => true,
            Writer::Absent if self.is_relayed() => self.gap == Gap::Certain,
            _ => self.position == Position::Superseded && self.is_held_by_connected,
        };
        !self.is_write || (!self.is_source && (!self.is_live || is_contradicted))
    }

    /// Whether a holder of the current version may not give it up for the reported one.
    fn is_contested(self) -> bool {
        match self.writer {
            Writer::Absent if self.gap > Gap::None => true,
            Writer::Absent if self.is_relayed() => false,
            _ => self.is_held_by_connected && !(self.is_live && self.position == Position::Current),
        }
    }
}

/// The outcome for a reported version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// It supersedes the current version.
    Replace,
    /// It becomes current, and the version that other devices still hold becomes an alternative.
    ReplaceAndDiverge,
    /// It becomes an alternative.
    Diverge,
    /// It is older than the current version, so its device is lagging.
    Ignore,
}

/// Decides between the current version and a reported one.
pub(crate) fn decide(report: Report) -> Decision {
    match report.order {
        Some(Ordering::Greater) => Decision::Replace,
        Some(Ordering::Less) if report.is_reset => Decision::Diverge,
        Some(Ordering::Less) => Decision::Ignore,
        _ if !report.is_held || (report.is_write && report.role == Role::Writer) => {
            Decision::Replace
        }
        _ if report.may_be_old() => Decision::Diverge,
        _ if report.is_contested() => Decision::ReplaceAndDiverge,
        _ => Decision::Replace,
    }
}
