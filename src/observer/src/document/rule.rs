//! The rule for unrelated histories: which version of a document the gateway shows (ADR 0040, INV-12).
//!
//! A version field decides if the collection's policy names one. Otherwise the rule uses what the gateway has seen: who
//! writes the document, who holds the current version, and whether a device changed its version while it was connected.

use std::cmp::Ordering;

/// How a version that a device reports relates to the current version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Relation {
    /// It has new changes, and none in common with the current version: a write or a stale copy.
    Unrelated,
    /// It contains the current version and has a single head, so it was written on top of it.
    Successor,
    /// It merges the current version with changes that are new to the gateway.
    MergeWithNew,
    /// It has nothing new, or only part of the current version. No device wrote it in this form.
    Recombination,
    /// It is a tombstone that was made before the current version arrived.
    LateTombstone,
    /// It has new changes, and the current version is a tombstone.
    AfterTombstone,
}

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
    pub relation: Relation,
    pub position: Position,
    pub role: Role,
    pub writer: Writer,
    pub gap: Gap,
    /// How the version field orders the reported version against the current one, if both have it.
    pub order: Option<Ordering>,
    /// Whether the device keeps reporting versions that nobody else has, which no stale copies would explain.
    pub is_source: bool,
    /// Whether the device keeps reporting new versions whose version field is lower than the current one's.
    pub is_reset: bool,
    /// Whether the version appeared while the device was connected, rather than in its backlog.
    pub is_live: bool,
    /// Whether the writer has written live since the device first reported this version.
    pub is_outdated: bool,
    /// Whether the replicated state names the device as a holder of the current version.
    pub is_recorded_holder: bool,
    /// Whether another device that is connected holds the current version.
    pub is_held_by_connected: bool,
    /// Whether any other device is known to hold the current version.
    pub is_held_by_any: bool,
    /// Whether both versions have the same content.
    pub has_same_content: bool,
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
    let Report { relation, role, writer, .. } = report;
    match report.order {
        Some(Ordering::Greater) => return Decision::Replace,
        // The device's clock or counter has been reset, unless the writer has continued from the current version.
        Some(Ordering::Less) if report.is_reset && !report.is_outdated => return Decision::Diverge,
        Some(Ordering::Less) => return Decision::Ignore,
        Some(Ordering::Equal) | None => {}
    }
    let is_relay = role == Role::Relay && !report.is_source;
    match relation {
        _ if report.has_same_content => Decision::Replace,
        Relation::LateTombstone if is_relay => Decision::Diverge,
        Relation::AfterTombstone if is_relay && report.is_held_by_any && may_be_old(report) => {
            Decision::Diverge
        }
        Relation::LateTombstone | Relation::AfterTombstone | Relation::Successor => {
            Decision::Replace
        }
        _ if !report.is_held_by_any => Decision::Replace,
        Relation::MergeWithNew if !report.is_held_by_connected => Decision::Replace,
        Relation::MergeWithNew | Relation::Recombination => Decision::Diverge,
        Relation::Unrelated if role == Role::Writer => Decision::Replace,
        Relation::Unrelated if is_relay && writer != Writer::Behind => decide_for_relay(report),
        Relation::Unrelated => decide_by_observation(report),
    }
}

/// Whether a relay's version may be one that the writer replaced while the gateway wasn't watching.
fn may_be_old(report: Report) -> bool {
    report.gap == Gap::Certain || report.gap == Gap::Possible && !report.is_live
}

/// Decides on a relay's version while the current one is the writer's.
fn decide_for_relay(report: Report) -> Decision {
    match report.writer {
        Writer::Connected if report.is_outdated => Decision::Ignore,
        Writer::Connected => Decision::Diverge,
        _ if !report.is_live || may_be_old(report) => Decision::Diverge,
        _ if report.gap == Gap::None => Decision::Replace,
        _ => Decision::ReplaceAndDiverge,
    }
}

/// Decides without knowing which of the two versions is the writer's.
fn decide_by_observation(report: Report) -> Decision {
    match report.position {
        Position::Current if report.is_live => Decision::Replace,
        _ if !report.is_live && !report.is_recorded_holder => Decision::Diverge,
        _ if report.writer == Writer::Absent && report.gap > Gap::None => {
            Decision::ReplaceAndDiverge
        }
        _ if !report.is_held_by_connected => Decision::Replace,
        // A device that lags may be relaying a write that its writer has already replaced.
        Position::Superseded if !report.is_source => Decision::Diverge,
        _ => Decision::ReplaceAndDiverge,
    }
}
