//! A lost site, a lost device and a move, with the runbooks' commands and devices that are separate processes.

#[cfg(feature = "s3")]
mod bucket;
mod corrupt_node;
mod device_keys;
mod log;
mod lost_device;
#[cfg(all(feature = "postgres", feature = "s3"))]
mod lost_site;
#[cfg(feature = "postgres")]
mod moving;
mod new_site;
#[cfg(feature = "postgres")]
mod outage;
#[cfg(feature = "aws-kms")]
mod replica_key;
mod responses;
mod restore_command;
mod returning;
mod rolled_back;

use crate::support::site::{Device, Site, TIMEOUT, run};
