//! Captures task panics, which the runtime would otherwise swallow.

use std::sync::{Mutex, PoisonError};

static PANICKED: Mutex<Option<String>> = Mutex::new(None);

/// Installs a hook that records panics and still prints them.
pub(super) fn watch() {
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let mut first = PANICKED.lock().unwrap_or_else(PoisonError::into_inner);
        first.get_or_insert_with(|| panic.to_string());
        drop(first);
        before(panic);
    }));
}

/// The first panic since the last call.
pub(super) fn take() -> Option<String> {
    PANICKED.lock().unwrap_or_else(PoisonError::into_inner).take()
}
