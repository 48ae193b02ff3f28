//! Retry delays and the result type shared by mesh enrollment and HTTP enrollment.

use std::time::Duration;

use peat_gateway_mesh::certificate::MeshCertificate;
use zeroize::Zeroizing;

/// Initial retry delay if the gateway didn't respond or the request is pending. Doubles on each retry.
pub(super) const ASK_DELAY_MIN: Duration = Duration::from_millis(500);
/// Maximum delay between enrollment requests.
pub(super) const ASK_DELAY_MAX: Duration = Duration::from_secs(10);

/// A certificate, and the formation's secret.
pub(super) type Membership = (MeshCertificate, Zeroizing<[u8; 32]>);
