//! The rule for unrelated histories: which version of a document the gateway shows (ADR 0040, INV-12).
//!
//! Devices send no timestamps, so the rule uses what the gateway has seen: who holds the current
//! version, and whether a device changed its version while it was connected.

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

/// The inputs to the rule for a reported version that has a separate history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    pub relation: Relation,
    pub position: Position,
    /// Whether the version appeared while the device was connected, rather than in its backlog.
    pub is_live: bool,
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
    /// It becomes current, and the version that connected devices still hold becomes an alternative.
    ReplaceAndDiverge,
    /// It becomes an alternative.
    Diverge,
}

/// Decides between the current version and a reported one.
pub(crate) fn decide(report: Report) -> Decision {
    let Report { relation, position, is_live, is_held_by_connected, .. } = report;
    if report.has_same_content || !report.is_held_by_any {
        return Decision::Replace;
    }
    match relation {
        Relation::Successor => Decision::Replace,
        Relation::MergeWithNew if !is_held_by_connected => Decision::Replace,
        Relation::MergeWithNew | Relation::Recombination => Decision::Diverge,
        Relation::Unrelated if is_live && position == Position::Current => Decision::Replace,
        Relation::Unrelated if !is_live && !report.is_recorded_holder => Decision::Diverge,
        Relation::Unrelated if !is_held_by_connected => Decision::Replace,
        // A device that lags may be relaying a write that its writer has already replaced.
        Relation::Unrelated if position == Position::Superseded => Decision::Diverge,
        Relation::Unrelated => Decision::ReplaceAndDiverge,
    }
}
