//! Decides what the other clusters at a destination are to a restored one.
//!
//! ```text
//!   backup's cluster  ├────────────────────┤
//!   rehearsal             ├───┤                         the backup's cluster saw it start and end
//!   ambiguous                          ├───────┤        either may have been the real one
//!   replacement                                  ├───┤  nothing else was in service
//! ```
//!
//! A cluster's life begins at its release, because it writes no log while it is held.

use std::collections::BTreeMap;

use peat_gateway_state::record::{ExpectedLog, RecoveryLog as Content, Sighting};

pub(super) type ClusterId = [u8; 16];

/// What a cluster that isn't a known predecessor was.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    /// It took the place of a predecessor, so its records apply.
    Replacement,
    /// Its records must not reach this cluster.
    Rehearsal,
    /// Only an operator can know.
    Ambiguous,
}

/// When a cluster was in service, according to all of its files. Times are in Unix ms.
#[derive(Clone, Debug, Default)]
pub(super) struct Life {
    pub began_at: u64,
    pub written_at: u64,
    sightings: Vec<Sighting>,
}

impl Life {
    fn sightings_of(&self, id: ClusterId) -> impl Iterator<Item = &Sighting> {
        self.sightings.iter().filter(move |one| one.cluster_id == id)
    }

    /// Whether this cluster was running when the other one appeared, and after its last write.
    fn contains(&self, id: ClusterId, other: &Self) -> bool {
        self.sightings_of(id).any(|one| one.saw_start)
            && self.sightings_of(id).any(|one| one.written_at >= other.written_at)
            && self.began_at < other.began_at
    }
}

pub(super) type Lives = BTreeMap<ClusterId, Life>;

pub(super) fn lives<'c>(files: impl Iterator<Item = &'c Content>) -> Lives {
    let mut lives = Lives::new();
    for file in files {
        let life = lives.entry(file.cluster_id).or_default();
        life.began_at = life.began_at.max(file.began_at);
        life.written_at = life.written_at.max(file.written_at);
        life.sightings.extend(file.sightings.iter().flatten());
    }
    lives
}

/// Classifies every cluster that isn't `known`. `backup` is among the known ones.
pub(super) fn classify(
    mut lives: Lives,
    known: &[ClusterId],
    backup: ExpectedLog,
) -> BTreeMap<ClusterId, Relation> {
    // Without that cluster's log, nothing shows when it ended.
    let has_end = lives.contains_key(&backup.cluster_id);
    if let Some(life) = lives.get_mut(&backup.cluster_id) {
        life.written_at = life.written_at.max(backup.as_of);
    }
    let is_rehearsal = |id: ClusterId| {
        let mut witnesses = known.iter().filter_map(|one| lives.get(one));
        let life = lives.get(&id).filter(|_| !known.contains(&id));
        life.is_some_and(|life| witnesses.any(|witness| witness.contains(id, life)))
    };
    let mut relations = BTreeMap::new();
    for (&id, life) in lives.iter().filter(|(id, _)| !known.contains(id)) {
        let conflicts = |other_id: ClusterId, other: &Life| {
            let overlaps = life.began_at < other.written_at && other.began_at < life.written_at;
            // A log that was written only once has no duration.
            let began_within = (other.began_at..other.written_at).contains(&life.began_at);
            let has_met = other.sightings_of(id).chain(life.sightings_of(other_id)).count() > 0;
            overlaps || began_within || has_met
        };
        let mut rivals = lives.iter().filter(|(other, _)| **other != id && !is_rehearsal(**other));
        let relation = if is_rehearsal(id) {
            Relation::Rehearsal
        } else if !has_end || rivals.any(|(other_id, other)| conflicts(*other_id, other)) {
            Relation::Ambiguous
        } else {
            Relation::Replacement
        };
        relations.insert(id, relation);
    }
    relations
}

#[cfg(test)]
mod tests {
    use super::Relation::{Ambiguous, Rehearsal, Replacement};
    use super::*;

    fn file(id: u8, began_at: u64, written_at: u64, sightings: &[Sighting]) -> Content {
        let sightings = Some(sightings.to_vec());
        Content { cluster_id: [id; 16], began_at, written_at, sightings, ..Content::default() }
    }

    fn saw(id: u8, written_at: u64, saw_start: bool) -> Sighting {
        Sighting { cluster_id: [id; 16], written_at, saw_start }
    }

    /// Restores a backup of cluster 1 from time 40.
    fn relations(files: &[Content]) -> Vec<Relation> {
        let backup = ExpectedLog { cluster_id: [1; 16], as_of: 40 };
        classify(lives(files.iter()), &[[1; 16]], backup).into_values().collect()
    }

    #[test]
    fn clusters_that_follow_each_other_are_replacements() {
        let files = [file(1, 0, 100, &[]), file(2, 101, 200, &[]), file(3, 201, 201, &[])];
        assert_eq!(relations(&files), [Replacement, Replacement]);
    }

    #[test]
    fn cluster_whose_whole_life_the_original_saw_is_a_rehearsal_whatever_its_clock_says() {
        for (began_at, written_at) in [(50, 60), (500, 600)] {
            let original = file(1, 0, 100, &[saw(2, written_at, true)]);
            let replacement = file(3, 101, 700, &[saw(2, written_at, false)]);
            let files = [original, file(2, began_at, written_at, &[]), replacement];
            assert_eq!(relations(&files), [Rehearsal, Replacement]);
        }
    }

    #[test]
    fn any_other_overlap_is_ambiguous() {
        let other = || file(2, 50, 60, &[]);
        for (case, original) in [
            ("the original came back afterward", file(1, 0, 100, &[saw(2, 60, false)])),
            ("the other outlived the original", file(1, 0, 55, &[saw(2, 52, true)])),
            ("the original was idle", file(1, 0, 45, &[saw(2, 60, false)])),
            ("they had different destinations", file(1, 0, 100, &[])),
        ] {
            assert_eq!(relations(&[original, other()]), [Ambiguous], "{case}");
        }
        assert_eq!(relations(&[other()]), [Ambiguous], "the original's log is missing");
        let before_backup = [file(1, 0, 10, &[]), file(2, 20, 20, &[])];
        assert_eq!(relations(&before_backup), [Ambiguous]);
        let rivals = [file(1, 0, 45, &[]), other(), file(3, 55, 70, &[])];
        assert_eq!(relations(&rivals), [Ambiguous, Ambiguous]);
    }
}
