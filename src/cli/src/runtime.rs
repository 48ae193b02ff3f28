//! The threads that commands run on.

use std::time::Duration;

use tokio::runtime::Runtime;

/// Threads for consensus and what nodes say to each other: a quarter of the processors, at least one.
///
/// So heartbeats and votes don't wait for the requests that a node is answering.
pub fn consensus_runtime() -> std::io::Result<Runtime> {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.worker_threads(processors().div_ceil(4)).thread_name("consensus").enable_all().build()
}

/// Runs work that fills a machine, with a thread for each processor.
///
/// # Errors
/// The runtime can't be started.
pub fn on_all_cores<T>(work: impl Future<Output = T>) -> std::io::Result<T> {
    on_threads(None, work)
}

/// Threads for a node's other tasks: half of the processors, unless `TOKIO_WORKER_THREADS` says how many.
///
/// The other half has the syncs, RocksDB's compaction, and what is hashed and sealed. A write is a chain of short
/// tasks, and each that another thread takes over costs more to wake than to do.
pub fn node_threads() -> Option<usize> {
    if std::env::var_os("TOKIO_WORKER_THREADS").is_some() {
        return None;
    }
    Some(processors().div_ceil(2))
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Runs on so many threads; `None`: as many as there are processors.
pub fn on_threads<T>(threads: Option<usize>, work: impl Future<Output = T>) -> std::io::Result<T> {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if let Some(threads) = threads {
        runtime.worker_threads(threads);
    }
    let runtime = runtime.enable_all().build()?;
    let result = runtime.block_on(work);
    // Tasks may hold the store: it must be closed before the process takes RocksDB's own threads down.
    runtime.shutdown_timeout(TASKS_END_LIMIT);
    Ok(result)
}

/// How long tasks may take to end once the work is done; what still blocks then is left behind.
pub const TASKS_END_LIMIT: Duration = Duration::from_secs(5);

/// Runs work that mostly waits on the calling thread.
///
/// # Errors
/// The runtime can't be started.
pub fn on_this_thread<T>(work: impl Future<Output = T>) -> std::io::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(work);
    runtime.shutdown_background();
    Ok(result)
}
