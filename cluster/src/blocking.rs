//! Runs blocking disk I/O off the runtime's worker threads.

use peat_gateway_host::blocking::spawn_blocking;
use tokio::task::JoinError;

/// Runs `work` on a blocking thread and awaits the result. Canceling the caller doesn't stop the work.
///
/// The simulation is single-threaded to keep its runs reproducible, so there the work runs inline.
///
/// # Errors
/// The work panicked, or the runtime shut down before it started.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    #[cfg(test)]
    if crate::simulation::active() {
        return Ok(work());
    }
    spawn_blocking(work).await
}
