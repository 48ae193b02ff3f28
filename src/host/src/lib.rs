//! The process's interface to its host: clock, environment, files, signals, exit codes, metrics, traces and health problems.

pub mod blocking;
pub mod causes;
pub mod clock;
pub mod delivery_memory;
pub mod environment;
pub mod exit;
pub mod kek;
pub mod limited_read;
pub mod loopback;
pub mod memory;
pub mod metrics;
pub mod missing_feature;
pub mod open_files;
pub mod parent;
pub mod pem;
pub mod periodic;
pub mod priority;
pub mod private_file;
pub mod problems;
pub mod redaction;
pub mod saved_text;
pub mod secret;
pub mod signals;
pub mod trace;
#[cfg(feature = "test-support")]
pub mod virtual_clock;
