//! The rule for unrelated histories: which version of a document the gateway shows (ADR 0040, INV-12).
//!
//! A version that is provably newer replaces the current one, and one that is provably older is ignored. Without proof,
//! a version that the gateway has never seen is a write, unless it may be one that the gateway missed:
//!
//! ```text
//!  from the current version's source, except a relay's backlog ───► Replace
//!  from a relay, after versions were missed ──────────────────────► Diverge
//!  live, in place of the current version, and none were missed ───► Replace
//!  anything else, such as a returning device's ───────────────────► ReplaceAndDiverge
//! ```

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

/// The inputs to the rule for a reported version that has a separate history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    /// How the reported version compares with the current one, if anything proves that.
    pub order: Option<Ordering>,
    /// Whether the device keeps reporting new versions that are older by their version field, as after a reset of its
    /// clock or counter.
    pub is_reset: bool,
    /// Whether the version has a change that the gateway has never seen, unlike a revert or a merge of known versions.
    pub is_write: bool,
    /// Whether the version appeared while the device was connected, rather than in its backlog.
    pub is_live: bool,
    /// Whether the device delivered the current version.
    pub is_source: bool,
    /// Whether the device may pass on copies, which can be old ones.
    pub is_relay: bool,
    pub position: Position,
    /// For a version from a backlog, this covers only the time since the device's previous report.
    pub gap: Gap,
    /// Whether another device is known to hold the current version.
    pub is_held: bool,
}

impl Report {
    /// Whether the device probably writes the document. It takes that to overrule a deletion or to dismiss a revert.
    pub(crate) fn is_from_writer(self) -> bool {
        self.is_source && !self.is_relay
    }

    /// Whether the device that delivered the current version has moved on. A relay may have picked up an old copy while it
    /// was away.
    fn continues_source(self) -> bool {
        self.is_write && self.is_source && (self.is_live || !self.is_relay)
    }

    /// Whether the version may be one that its writer has already replaced.
    fn may_be_old(self) -> bool {
        !self.is_write || (self.is_relay && self.gap == Gap::Certain)
    }

    /// Whether the gateway has watched the version succeed the current one.
    fn is_successor(self) -> bool {
        self.is_live && self.position == Position::Current && self.gap == Gap::None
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
        _ if !report.is_held || report.continues_source() => Decision::Replace,
        _ if report.may_be_old() => Decision::Diverge,
        _ if report.is_successor() => Decision::Replace,
        _ => Decision::ReplaceAndDiverge,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backlog_of_a_relay_never_replaces_a_held_version_without_the_mark() {
        for gap in [Gap::None, Gap::Possible, Gap::Certain] {
            for is_source in [false, true] {
                let report = Report {
                    order: None,
                    is_reset: false,
                    is_write: true,
                    is_live: false,
                    is_source,
                    is_relay: true,
                    position: Position::Current,
                    gap,
                    is_held: true,
                };
                assert_ne!(decide(report), Decision::Replace, "{report:?}");
            }
        }
    }
}
