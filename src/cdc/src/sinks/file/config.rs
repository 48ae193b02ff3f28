//! Validation of the settings of file sinks.

use std::collections::BTreeSet;

use peat_gateway_api_types::{FileSink, FileTarget};
use peat_gateway_host::saved_text::trim;
use peat_gateway_state::ids::AppId;
use peat_gateway_state::version_gates::{DELIVERY_FROM, FIRST_VERSION};

use crate::sinks::credentials::SinkCredentials;
use crate::sinks::invalid::check_range;
use crate::sinks::{Invalid, Kind, NodeSettings, Server};

/// Maximum time in ms for which the events of an object accumulate. They count as lag meanwhile.
const INTERVAL_MS_MAX: u64 = 15 * 60_000;
/// Maximum size in bytes of those events, which the leader keeps in memory.
const ACCUMULATED_BYTES_MAX: u64 = 256 << 20;

impl Kind for FileTarget {
    fn version(&self) -> u16 {
        if self.sink.rotate_bytes.or(self.sink.rotate_ms).is_some() {
            DELIVERY_FROM
        } else {
            FIRST_VERSION
        }
    }

    fn normalize(&mut self, _: &mut Option<SinkCredentials>) {
        self.sink.name = trim(&self.sink.name).to_owned();
    }

    fn check(&self, _: &NodeSettings) -> Result<(), Invalid> {
        check_folder(&self.sink)
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        &[]
    }

    fn accepts_certificates(&self) -> bool {
        false
    }

    fn check_credentials(&self, _: &mut SinkCredentials) -> Result<(), Invalid> {
        Ok(())
    }

    fn servers(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }

    fn hosts(&self) -> Vec<Server> {
        Vec::new()
    }

    fn request(&self) -> String {
        format!("append to files in {}", self.sink.name)
    }
}

/// Validates a folder on a disk or in a bucket.
pub(in crate::sinks) fn check_folder(sink: &FileSink) -> Result<(), Invalid> {
    AppId::parse_field("name", &sink.name).map_err(|invalid| Invalid::new("name", invalid.0))?;
    check_range("rotate_bytes", sink.rotate_bytes, 4 << 10..=1 << 40)?;
    check_range("rotate_ms", sink.rotate_ms, 1_000..=366 * 86_400_000)
}

/// Validates the rotation of a sink whose events accumulate in memory.
pub(in crate::sinks) fn check_accumulation(sink: &FileSink) -> Result<(), Invalid> {
    if sink.rotate_bytes > Some(ACCUMULATED_BYTES_MAX) || sink.rotate_ms > Some(INTERVAL_MS_MAX) {
        let why = "in a bucket or with partitions, rotate_bytes can be at most 256 MiB, and rotate_ms at most 15 minutes";
        return Err(Invalid::new("", why));
    }
    Ok(())
}

/// Validates a sink's options against its settings.
pub(in crate::sinks) fn check_options(target: &FileTarget) -> Result<(), Invalid> {
    check_range("file/retention_ms", target.options.retention_ms, 1_000..=100 * 366 * 86_400_000)?;
    if target.options.partitioned { check_accumulation(&target.sink) } else { Ok(()) }
}
