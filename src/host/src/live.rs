//! A setting that can change while the process runs.

use std::fmt;
use std::sync::Arc;

/// A value that is looked up on every use, so that there is no copy to go stale. Cheap to clone.
#[derive(Clone)]
pub struct Live<T>(Arc<dyn Fn() -> T + Send + Sync>);

impl<T> Live<T> {
    /// Wraps the lookup. It is called on request threads, so it must be fast.
    pub fn new(look_up: impl Fn() -> T + Send + Sync + 'static) -> Self {
        Self(Arc::new(look_up))
    }

    /// Returns the current value. Whoever keeps it must notice by itself when it changes.
    pub fn get(&self) -> T {
        (self.0)()
    }
}

impl<T: Clone + Send + Sync + 'static> Live<T> {
    /// Wraps a value that never changes.
    pub fn fixed(value: T) -> Self {
        Self::new(move || value.clone())
    }
}

impl<T: Default + 'static> Default for Live<T> {
    fn default() -> Self {
        Self::new(T::default)
    }
}

impl<T: fmt::Debug> fmt::Debug for Live<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(formatter)
    }
}
