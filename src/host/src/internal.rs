//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

use std::any::Any;

use tokio::task::{JoinError, JoinHandle};

pub use crate::blocking::block_on;
pub use crate::delivery_memory::{Charged, DeliveryMemory, Turn};
pub use crate::missing_feature::missing_feature;
pub use crate::problems::details::{Details, INVALID_CERTIFICATES, nodes_down, since};
pub use crate::problems::kind::{Guide, all_kinds, kind_named, kinds};
#[cfg(feature = "test-support")]
pub use crate::virtual_clock::VirtualClock;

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

#[cfg(test)]
mod tests {
    use super::*;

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
