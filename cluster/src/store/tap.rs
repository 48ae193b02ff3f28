//! Records which rows are written while a tap exists. Without a tap, a batch costs one uncontended lock.

use std::sync::{Arc, PoisonError};

use super::applier::Applier;
use super::core::Core;
use super::tap_changes::{KeyDepth, TapChanges, Touched};
use super::{Store, View};

/// Makes the store record written rows until dropped. A store has one tap, so a new one replaces the old.
pub struct Tap {
    core: Arc<Core>,
    applier: Arc<Applier>,
    depth: Arc<KeyDepth>,
}

impl Tap {
    pub(crate) fn new(store: Store, depth: KeyDepth) -> Self {
        Self { core: store.core, applier: store.applier, depth: Arc::new(depth) }
    }

    /// Returns the newest view, and the rows written since the previous call's view. Blocks while a
    /// batch is written.
    ///
    /// The rows are `None` on the first call, after a snapshot install, and if too many rows were written.
    pub fn poll(&self) -> (View, Option<Touched>) {
        let mut changes = self.applier.tap.lock().unwrap_or_else(PoisonError::into_inner);
        let view = self.core.view();
        let through = view.applied_index();
        let old = changes.replace(TapChanges {
            depth: Arc::downgrade(&self.depth),
            through,
            touched: Touched::new(),
        });
        (view, old.filter(|old| old.through == through).map(|old| old.touched))
    }
}
