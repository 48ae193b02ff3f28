//! Notes which rows were written, while a tap exists. Otherwise a batch pays one uncontended lock.

use std::sync::{Arc, PoisonError};

use super::applier::Applier;
use super::core::Core;
use super::tap_notes::{KeyDepth, Notes, Touched};
use super::{Store, View};

/// Has the store note written rows until this is dropped. A store has one tap: a new one replaces the old one.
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
    /// The rows are `None` at the first look, after a snapshot was installed, and where too much was written.
    pub fn look(&self) -> (View, Option<Touched>) {
        let mut notes = self.applier.tap.lock().unwrap_or_else(PoisonError::into_inner);
        let view = self.core.view();
        let through = view.applied_index();
        let old = notes.replace(Notes {
            depth: Arc::downgrade(&self.depth),
            through,
            touched: Touched::new(),
        });
        (view, old.filter(|old| old.through == through).map(|old| old.touched))
    }
}
