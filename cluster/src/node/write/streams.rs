//! Tracks the streams that `serve::proposals` serves, so that a stopping node can drain them.

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// All streams of forwarded proposals that this node serves.
#[derive(Clone, Default)]
pub(crate) struct ProposalStreams {
    pub(crate) draining: CancellationToken,
    pub(crate) open: TaskTracker,
}

impl ProposalStreams {
    /// Stops reading proposals, responds to all that were read, and waits for the streams to close. The
    /// streams also close if the future is dropped.
    pub(crate) async fn drain(&self) {
        self.draining.cancel();
        self.open.close();
        self.open.wait().await;
    }
}
