//! Runs work that waits for the disk outside the runtime's worker threads.

use tokio::task::JoinError;

/// Runs work on a blocking thread and awaits the result. Cancelling the caller doesn't stop the
/// work.
///
/// The simulation has one thread, so that its runs can be repeated: there the work runs at once.
///
/// # Errors
/// The work panicked, or the runtime ended before it began.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    #[cfg(test)]
    if crate::simulation::active() {
        return Ok(work());
    }
    tokio::task::spawn_blocking(work).await
}
