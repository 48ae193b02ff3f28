//! Runs the disk I/O of a snapshot transfer, and converts its errors to gRPC statuses.

use tonic::Status;

use peat_gateway_host::causes::chain;

/// Runs disk I/O on a blocking thread.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    crate::blocking::blocking(work).await.map_err(internal)?
}

pub(crate) fn internal(error: impl std::error::Error + 'static) -> Status {
    Status::internal(chain(&error))
}
