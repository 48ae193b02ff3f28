//! The S3 sink: the compressed partitions of a file sink, as objects in a bucket.

#[cfg(feature = "s3")]
mod client;
mod config;

pub(super) use config::{bucket, check_options, endpoint};
