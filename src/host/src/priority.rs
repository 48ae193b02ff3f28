//! Scheduling priority.

/// Permanently gives the calling thread the lowest priority. Only Linux has a priority per thread.
pub fn lower_this_thread() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::setpriority_process(None, 19) {
        tracing::debug!(%error, "failed to lower a thread's priority");
    }
}
