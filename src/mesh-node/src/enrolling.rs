//! The pauses and the result that enrolment over the mesh and over HTTP have in common.

use std::time::Duration;

use peat_gateway_mesh::certificate::MeshCertificate;
use zeroize::Zeroizing;

/// First wait before a gateway that didn't answer, or didn't decide, is asked again; doubles.
pub(super) const ASK_DELAY_MIN: Duration = Duration::from_millis(500);
/// The longest pause between two requests to be enrolled.
pub(super) const ASK_DELAY_MAX: Duration = Duration::from_secs(10);

/// A certificate, and the formation's secret.
pub(super) type Membership = (MeshCertificate, Zeroizing<[u8; 32]>);
