//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::blocking::{block_on, spawn_blocking};
pub use crate::delivery_memory::{Charged, DeliveryMemory, Turn};
pub use crate::missing_feature::missing_feature;
pub use crate::problems::details::{Details, INVALID_CERTIFICATES};
pub use crate::problems::diagnosis::Diagnosis;
pub use crate::problems::kind::{Guide, kinds};
pub use crate::redaction::{redact_urls, summarize};
#[cfg(feature = "test-support")]
pub use crate::virtual_clock::VirtualClock;
