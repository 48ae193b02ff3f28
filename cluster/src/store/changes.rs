//! Notifies watchers of which kinds of records have changed.

use peat_gateway_state::apply::Effects;

/// The log index of the newest change of each kind, for watchers to compare.
///
/// Changes to `formations`, `sinks`, `settings`, `journal`, `revocations` and `letters` wake watchers. The other
/// fields are current when read, but they advance with every write and would wake every watcher each time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// The newest applied index.
    pub applied: u64,
    /// Index of the latest change to organizations, formations, sinks or settings.
    pub configuration: u64,
    /// Index of the latest change to formations, excluding documents added to them.
    pub formations: u64,
    /// Index of the latest change to sinks.
    pub sinks: u64,
    /// Index of the latest change to the cluster's settings.
    pub settings: u64,
    /// Index of the latest journal row or organization deletion.
    pub journal: u64,
    /// Index of the latest cursor change.
    pub cursors: u64,
    /// Index of the latest change to revocations or erasures.
    pub revocations: u64,
    /// Index of the latest request that redrove or discarded dead letters.
    pub letters: u64,
}

impl Changes {
    /// Advances the counter for each kind of record that the entry at `index` changed.
    pub(super) fn record(&mut self, index: u64, effects: Effects) {
        self.applied = index;
        let counters = [
            (effects.configuration, &mut self.configuration),
            (effects.formations, &mut self.formations),
            (effects.sinks, &mut self.sinks),
            (effects.settings, &mut self.settings),
            (effects.journal, &mut self.journal),
            (effects.cursors, &mut self.cursors),
            (effects.revocations, &mut self.revocations),
            (effects.letters, &mut self.letters),
        ];
        for (changed, counter) in counters {
            if changed {
                *counter = index;
            }
        }
    }

    /// Returns the counters whose change wakes watchers.
    pub(crate) fn awaited(&self) -> [u64; 6] {
        [self.formations, self.sinks, self.settings, self.journal, self.revocations, self.letters]
    }

    /// Marks every kind of record as changed at `index`, after startup or a snapshot install.
    pub(crate) fn all_at(index: u64) -> Self {
        Self {
            applied: index,
            configuration: index,
            formations: index,
            sinks: index,
            settings: index,
            journal: index,
            cursors: index,
            revocations: index,
            letters: index,
        }
    }
}
