//! In place of `jetstream` where this build has no NATS client.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use super::sample::Sample;
use super::servers::Servers;

/// Stands in for JetStream in a build without NATS; no value of this type exists.
pub(super) struct JetStream(Infallible);

impl JetStream {
    /// Says what is missing.
    ///
    /// # Errors
    /// Always.
    #[expect(clippy::unused_async, reason = "as in builds that have a client")]
    pub(super) async fn start(_: &Path, _: &Path) -> anyhow::Result<Self> {
        anyhow::bail!("this build has no NATS client: build it with the feature nats")
    }

    pub(super) fn servers(&self) -> &Servers {
        match self.0 {}
    }

    /// There is nothing to measure.
    ///
    /// # Errors
    /// None.
    #[expect(clippy::unused_async, reason = "as in builds that have a client")]
    pub(super) async fn measure(&mut self, _: usize, _: Duration) -> anyhow::Result<Sample> {
        match self.0 {}
    }
}
