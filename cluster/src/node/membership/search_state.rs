//! What the search for moved members shares with announcements and the confirmation of the disk.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use tokio::sync::{Notify, SetOnce};

/// The state of the search that outlives a round.
#[derive(Default)]
pub(crate) struct SearchState {
    /// The addresses that members have announced since the last round, not verified yet.
    hints: Mutex<BTreeMap<u64, String>>,
    hint_added: Notify,
    copy_check_passed: SetOnce<()>,
}

impl SearchState {
    /// Makes the next round call `address`.
    pub(super) fn add_hint(&self, node: u64, address: &str) {
        self.hints.lock().unwrap_or_else(PoisonError::into_inner).insert(node, address.to_owned());
        self.hint_added.notify_one();
    }

    pub(super) fn take_hints(&self) -> Vec<String> {
        let mut hints = self.hints.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut *hints).into_values().collect()
    }

    pub(super) async fn wait_for_hint(&self) {
        self.hint_added.notified().await;
    }

    pub(super) fn pass_copy_check(&self) {
        self.copy_check_passed.set(()).ok();
    }

    pub(super) fn has_passed_copy_check(&self) -> bool {
        self.copy_check_passed.initialized()
    }

    /// Resolves once this node may take part in its cluster: it hasn't moved, or nothing at the old addresses
    /// shows that it is a copy.
    pub(crate) async fn wait_for_copy_check(&self) {
        self.copy_check_passed.wait().await;
    }
}
