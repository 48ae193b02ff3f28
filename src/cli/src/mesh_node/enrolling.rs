//! Retry delays, key generation and the result type, shared by mesh enrollment and HTTP enrollment.

use std::time::Duration;

use crate::console::{Exit, Failure};
use backon::{BackoffBuilder, ExponentialBuilder};
use peat_gateway_crypto::random;
use peat_gateway_mesh::certificate::MeshCertificate;
use zeroize::Zeroizing;

/// Initial retry delay if the gateway didn't respond or the request is pending. Doubles on each retry.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(500);
/// Maximum delay between enrollment requests.
pub(super) const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);

/// Returns the delays between enrollment requests. The sequence never ends.
pub(super) fn retry_delays() -> impl Iterator<Item = Duration> {
    ExponentialBuilder::new()
        .with_min_delay(RETRY_DELAY_MIN)
        .with_max_delay(RETRY_DELAY_MAX)
        .without_max_times()
        .build()
}

/// A certificate, and the formation's secret.
pub(super) type Membership = (MeshCertificate, Zeroizing<[u8; 32]>);

/// Returns the bytes of a new private key.
pub(super) fn random() -> Result<Zeroizing<[u8; 32]>, Failure> {
    let mut random = Zeroizing::new([0; 32]);
    random::fill(random.as_mut_slice()).map_err(|error| {
        Failure::new(Exit::Failed, format!("could not generate a key: {error}"))
    })?;
    Ok(random)
}
