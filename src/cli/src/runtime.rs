//! The Tokio runtimes that commands run on.

use std::time::Duration;

use tokio::runtime::Runtime;

/// Builds the runtime for consensus and peer traffic, with threads for a quarter of the cores (at least one).
///
/// A separate runtime keeps heartbeats and votes from queuing behind client requests.
pub fn consensus_runtime() -> std::io::Result<Runtime> {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.worker_threads(cpu_count().div_ceil(4)).thread_name("consensus").enable_all().build()
}

/// Runs CPU-intensive work with one thread per core.
///
/// # Errors
/// The runtime can't be started.
pub fn on_all_cores<T>(work: impl Future<Output = T>) -> std::io::Result<T> {
    on_threads(None, work)
}

/// Returns the thread count for a node's other tasks: half the cores, unless `TOKIO_WORKER_THREADS` is set.
///
/// The other half is left for disk syncs, RocksDB compaction, hashing and encryption. A write is a chain of
/// short tasks, and waking another thread to take over such a task costs more than running it.
pub fn node_threads() -> Option<usize> {
    if std::env::var_os("TOKIO_WORKER_THREADS").is_some() {
        return None;
    }
    Some(cpu_count().div_ceil(2))
}

fn cpu_count() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Runs on `threads` worker threads, or on one per core for `None`.
pub fn on_threads<T>(threads: Option<usize>, work: impl Future<Output = T>) -> std::io::Result<T> {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if let Some(threads) = threads {
        runtime.worker_threads(threads);
    }
    let runtime = runtime.enable_all().build()?;
    let result = runtime.block_on(work);
    // Tasks may hold the store, which must be closed before process exit tears down RocksDB's threads.
    runtime.shutdown_timeout(TASK_SHUTDOWN_TIMEOUT);
    Ok(result)
}

/// How long tasks have to finish at shutdown. Tasks that are still blocked after that are abandoned.
pub const TASK_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs I/O-bound work on the calling thread.
///
/// # Errors
/// The runtime can't be started.
pub fn on_this_thread<T>(work: impl Future<Output = T>) -> std::io::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(work);
    runtime.shutdown_background();
    Ok(result)
}
