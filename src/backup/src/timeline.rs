//! Decides which of a node's snapshots belong to its current history, and which of those the retention deletes.
//!
//! ```text
//!   ──10────20──┬──30────40        ahead: the rolled-back disk doesn't remember them, so they are kept
//!        image  └──25──30_1──50    current: the newest `keep` are kept
//! ```
//!
//! A node saves only what its disk has. So a snapshot with an index beyond what the disk had at startup was either
//! written by this process, or is from a history that the disk has lost. This needs neither clocks nor other nodes.

use std::collections::BTreeSet;

use super::BackupFile;

/// What a process knows about the origin of its node's snapshots.
#[derive(Clone, Debug)]
pub(super) struct Timeline {
    /// Snapshots up to this index are current, unless they are marked.
    known_through: u64,
    /// The higher indexes at which this process has started to save a snapshot.
    started: BTreeSet<u64>,
    /// The names that are durably marked as ahead. The index alone can't tell once the cluster has overtaken them.
    marked: BTreeSet<String>,
}

impl Timeline {
    /// Starts with the highest index that the node's disk had at startup.
    pub(super) fn new(startup_index: u64) -> Self {
        Self { known_through: startup_index, started: BTreeSet::new(), marked: BTreeSet::new() }
    }

    /// Whether a snapshot is from a history that the node has lost.
    pub(super) fn is_ahead(&self, file: &BackupFile) -> bool {
        let is_known = file.index <= self.known_through || self.started.contains(&file.index);
        !is_known || self.marked.contains(&file.name)
    }

    /// Returns the snapshots that are ahead, and that a later process wouldn't recognize as such.
    pub(super) fn unmarked<'f>(&self, files: &'f [BackupFile]) -> Vec<&'f BackupFile> {
        let is_unmarked = |file: &&BackupFile| !self.marked.contains(&file.name);
        files.iter().filter(|file| self.is_ahead(file)).filter(is_unmarked).collect()
    }

    /// Records a mark that is durable.
    pub(super) fn mark(&mut self, name: String) {
        self.marked.insert(name);
    }

    /// Starts a snapshot, and returns the first name that isn't marked. All that are ahead must be marked by now.
    pub(super) fn start(&mut self, index: u64, name_of: impl Fn(usize) -> String) -> String {
        self.started.insert(index);
        let mut repeat = 0;
        while self.marked.contains(&name_of(repeat)) {
            repeat += 1;
        }
        name_of(repeat)
    }

    /// Returns the snapshots to delete now that `saved` is complete. `files` must be ordered by index.
    pub(super) fn expire(
        &mut self,
        files: &[BackupFile],
        saved: &BackupFile,
        keep: usize,
    ) -> Vec<BackupFile> {
        let current: Vec<_> = files.iter().filter(|file| !self.is_ahead(file)).collect();
        let excess = current.len().saturating_sub(keep);
        // A node that is still replaying its log can save an earlier state than it has saved before.
        let is_superseded = |file: &&BackupFile| file.index < saved.index;
        let expired: Vec<_> =
            current.into_iter().take(excess).filter(is_superseded).cloned().collect();
        if let Some(last) = expired.last() {
            // This bounds `started`.
            self.known_through = self.known_through.max(last.index);
            self.started = self.started.split_off(&self.known_through);
        }
        expired
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use fastrand::Rng;

    use super::*;

    /// A node and its destination. The model knows the true origin of each snapshot.
    struct Model {
        timeline: Timeline,
        /// The last index on the node's disk.
        index: u64,
        files: BTreeMap<String, BackupFile>,
        marks: BTreeSet<String>,
        /// The snapshots with entries that a rollback has removed.
        lost: BTreeSet<String>,
    }

    impl Model {
        fn listing(&self) -> Vec<BackupFile> {
            self.files.values().cloned().collect()
        }

        fn restart(&mut self) {
            self.timeline = Timeline::new(self.index);
            self.marks.iter().for_each(|name| self.timeline.mark(name.clone()));
        }

        fn protect(&mut self) {
            for file in self.timeline.unmarked(&self.listing()) {
                self.marks.insert(file.name.clone());
                self.timeline.mark(file.name.clone());
            }
        }

        fn roll_back(&mut self, index: u64) {
            self.index = index;
            let lost = self.files.values().filter(|file| file.index > index);
            self.lost.extend(lost.map(|file| file.name.clone()));
            self.restart();
        }

        fn save(&mut self, index: u64, keep: usize, saved_at: i64) {
            self.protect();
            let name = self.timeline.start(index, |repeat| format!("{index:020}_{repeat:03}"));
            assert!(!self.lost.contains(&name), "{name} is replaced");
            let saved = BackupFile { name: name.clone(), index, bytes: 1, saved_at };
            self.files.insert(name.clone(), saved.clone());
            let current = |model: &Self| {
                model.files.keys().filter(|name| !model.lost.contains(*name)).count()
            };
            let before = current(self);
            for file in self.timeline.expire(&self.listing(), &saved, keep) {
                assert_ne!(file.name, name, "the new snapshot is deleted");
                assert!(file.index < index, "{} is ahead of the state", file.name);
                assert!(!self.lost.contains(&file.name), "{} is the only copy", file.name);
                self.files.remove(&file.name);
            }
            assert!(current(self) >= before.min(keep), "too many are deleted");
            if index == self.index {
                assert_eq!(current(self), before.min(keep), "the retention has stopped");
            }
        }
    }

    fn run(seed: u64, has_rollbacks: bool) {
        let mut random = Rng::with_seed(seed);
        let mut model = Model {
            timeline: Timeline::new(0),
            index: 0,
            files: BTreeMap::new(),
            marks: BTreeSet::new(),
            lost: BTreeSet::new(),
        };
        for _ in 0..120 {
            let keep = random.usize(1..5);
            // The clock is arbitrary.
            let time = random.i64(0..1000);
            match random.u8(..12) {
                0..4 => model.index += random.u64(..4),
                4..8 => model.save(model.index, keep, time),
                8 => {
                    model.restart();
                    model.save(model.index.saturating_sub(random.u64(..6)), keep, time);
                }
                9 if has_rollbacks => {
                    model.roll_back(model.index.saturating_sub(random.u64(..12)));
                    // The cluster may overtake the snapshots before the node first lists them.
                    model.index += random.u64(..15);
                    model.protect();
                }
                10 => {
                    let name = random.choice(model.files.keys()).cloned();
                    model.files.remove(&name.unwrap_or_default());
                }
                _ => model.restart(),
            }
            for file in model.files.values() {
                let is_lost = model.lost.contains(&file.name);
                assert_eq!(model.timeline.is_ahead(file), is_lost, "{}", file.name);
            }
        }
    }

    fn run_seeds(has_rollbacks: bool) {
        let seed = std::env::var("PEAT_TEST_SEED").ok().and_then(|text| text.parse().ok());
        let seed = seed.unwrap_or_else(|| fastrand::u64(..));
        eprintln!("PEAT_TEST_SEED={seed}");
        (0..300).for_each(|offset| run(seed.wrapping_add(offset), has_rollbacks));
    }

    #[test]
    fn without_a_rollback_nothing_is_ahead_and_the_newest_are_kept() {
        run_seeds(false);
    }

    #[test]
    fn snapshots_of_a_lost_history_are_never_deleted_or_replaced() {
        run_seeds(true);
    }
}
