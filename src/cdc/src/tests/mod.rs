//! Delivery tests without a cluster. They use an in-memory journal that checks the guarantees as it is used.

mod contract;
mod dead_letters;
mod faults;
mod memory;
mod outages;
mod outbox;
mod parts;
mod progress;
mod run;
mod supervision;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_state::ids::Epoch;
use serde_json::Value;

use super::sinks::credentials::SinkCredentials;
use super::sinks::{Destination, NodeSettings, OpenContext, Settings};

pub(crate) use contract::{Received, Target, check_contract};
pub(crate) use faults::{Flaky, Rejecting, Scripted};
pub(crate) use memory::MemoryJournal;
pub(crate) use run::{Run, fast_retry_policy, source};

/// Builds a destination from a `sink_type` and encoded credentials, as the supervisor does.
pub(crate) fn open(
    sink_type: Value,
    credentials: Option<&[u8]>,
    epoch: Epoch,
    node: &NodeSettings,
) -> Result<Arc<dyn Destination>, String> {
    let credentials = credentials.map(SinkCredentials::from_json).transpose();
    let credentials = credentials.map_err(|error| error.to_string())?.unwrap_or_default();
    let org = memory::org();
    let context = OpenContext { epoch, ..OpenContext::standalone(&org, &credentials, node) };
    Settings::from(serde_json::from_value::<peat_gateway_api_types::SinkType>(sink_type).unwrap())
        .open(&context)
        .map_err(|invalid| invalid.why)
}

/// Timeout for a condition that a test waits for.
const WAIT_TIMEOUT: Duration = Duration::from_secs(40);

/// Polls until `check` succeeds. On timeout, panics with its last error.
pub(crate) async fn eventually<F>(what: &str, mut check: impl FnMut() -> F)
where
    F: Future<Output = Result<(), String>>,
{
    let deadline = tokio::time::Instant::now() + WAIT_TIMEOUT;
    loop {
        let Err(status) = check().await else { return };
        assert!(tokio::time::Instant::now() < deadline, "{what}: {status}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Creates a random number generator and prints its seed. Set `PEAT_TEST_SEED` to reuse an earlier seed.
pub(crate) fn seeded_rng(test: &str) -> fastrand::Rng {
    let seed = std::env::var("PEAT_TEST_SEED").ok().and_then(|text| text.parse().ok());
    let seed = seed.unwrap_or_else(|| fastrand::u64(..));
    eprintln!("{test}: PEAT_TEST_SEED={seed}");
    fastrand::Rng::with_seed(seed)
}
