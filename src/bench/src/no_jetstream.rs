//! A stub for `jetstream` in builds without a NATS client.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use super::sample::Sample;
use super::servers::Servers;

/// Stands in for JetStream in a build without NATS; no value of this type exists.
pub(super) struct JetStream(Infallible);

impl JetStream {
    /// Reports that the NATS client is missing.
    ///
    /// # Errors
    /// Always.
    #[expect(clippy::unused_async, reason = "matches the signature in builds with a client")]
    pub(super) async fn start(_: &Path, _: &Path) -> anyhow::Result<Self> {
        anyhow::bail!("this build has no NATS client: build it with the nats feature")
    }

    pub(super) fn servers(&self) -> &Servers {
        match self.0 {}
    }

    /// There is nothing to measure.
    ///
    /// # Errors
    /// None.
    #[expect(clippy::unused_async, reason = "matches the signature in builds with a client")]
    pub(super) async fn measure(&mut self, _: usize, _: Duration) -> anyhow::Result<Sample> {
        match self.0 {}
    }
}
