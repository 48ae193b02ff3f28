//! The S3 client of sinks and backups.
//!
//! It decides how to talk to a server: checksums, server-side encryption, deletions, rejected credentials and errors. It
//! doesn't decide whom to trust. The caller supplies the HTTP client and the identity, because a tenant's sink must get
//! neither the node's network access nor its credentials.

mod bucket;
mod error;
mod listing;
mod transport;

pub use bucket::{Bucket, Settings, Upload};
pub use error::{Cause, Error};
