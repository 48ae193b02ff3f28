//! Starts work on a blocking thread, and lets such a thread wait for a future without outliving the runtime.

use std::any::Any;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex};

use tokio::runtime::Handle;
use tokio::task::{JoinError, JoinHandle};
use tokio_util::sync::CancellationToken;

type Output = Box<dyn Any + Send>;

/// Starts `work` on a blocking thread, and returns its result. Dropping the future doesn't stop the work.
///
/// Generic functions should call this instead of [`tokio::task::spawn_blocking`], which compiles Tokio's whole task
/// implementation again for every closure type.
///
/// # Errors
/// The work panicked, or the runtime shut down before it started.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> + Send + 'static {
    let task = spawn_boxed(Box::new(move || Box::new(work())));
    async move { Ok(*task.await?.downcast().expect("the work returned this type")) }
}

fn spawn_boxed(work: Box<dyn FnOnce() -> Output + Send>) -> JoinHandle<Output> {
    tokio::task::spawn_blocking(work)
}

/// Like [`Handle::block_on`], which panics if the future has a timer when the runtime shuts down.
///
/// # Errors
/// The runtime shuts down before the future completes.
pub fn block_on<T>(runtime: &Handle, future: impl Future<Output = T>) -> io::Result<T> {
    let polling = Arc::new(Mutex::new(()));
    let stopped = CancellationToken::new();
    // A runtime drops its tasks before it stops its timers.
    let sentinel = Sentinel { polling: Arc::clone(&polling), stopped: stopped.clone() };
    let task = runtime.spawn(async move {
        let _sentinel = sentinel;
        std::future::pending::<()>().await;
    });
    let mut racing = pin!(async {
        tokio::select! {
            biased;
            () = stopped.cancelled() => Err(io::Error::other("the node is stopping")),
            output = future => Ok(output),
        }
    });
    let result = runtime.block_on(poll_fn(|context| {
        let _polling = polling.lock();
        racing.as_mut().poll(context)
    }));
    task.abort();
    result
}

/// When dropped, waits for the current poll to end, and prevents further ones.
struct Sentinel {
    polling: Arc<Mutex<()>>,
    stopped: CancellationToken,
}

impl Drop for Sentinel {
    fn drop(&mut self) {
        let _polling = self.polling.lock();
        self.stopped.cancel();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    #[test]
    fn shutdown_ends_the_wait_with_an_error_whenever_it_comes() {
        for polls_before in 0..50 {
            let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
            let handle = runtime.handle().clone();
            let (polled, polls) = mpsc::channel();
            assert_eq!(block_on(&handle, async { 7 }).unwrap(), 7);
            let waiting = std::thread::spawn(move || {
                block_on(&handle, async {
                    loop {
                        polled.send(()).unwrap();
                        tokio::time::sleep(Duration::ZERO).await;
                    }
                })
            });
            (0..polls_before).for_each(|_| polls.recv().unwrap());
            drop(runtime);
            let result: io::Result<()> = waiting.join().expect("no timer panics");
            assert_eq!(result.unwrap_err().to_string(), "the node is stopping");
        }
    }

    #[tokio::test]
    async fn work_starts_without_being_awaited_and_returns_its_result() {
        let (started, has_started) = tokio::sync::oneshot::channel();
        let task = spawn_blocking(move || started.send(()).map(|()| "result"));
        has_started.await.unwrap();
        assert_eq!(task.await.unwrap(), Ok("result"));
    }

    #[tokio::test]
    async fn panic_is_returned_as_an_error() {
        assert!(spawn_blocking::<()>(|| panic!("injected")).await.unwrap_err().is_panic());
    }
}
