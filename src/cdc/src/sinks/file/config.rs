//! Validation of the settings of file sinks.

use std::collections::BTreeSet;

pub(crate) use peat_gateway_api_types::FileSink;
use peat_gateway_host::saved_text::trim;
use peat_gateway_state::command::{DELIVERY_FROM, FIRST_VERSION};
use peat_gateway_state::ids::AppId;

use crate::sinks::credentials::SinkCredentials;
use crate::sinks::kind::check_range;
use crate::sinks::{Invalid, Kind, NodeSettings, Server};

impl Kind for FileSink {
    fn version(&self) -> u16 {
        if self.rotate_bytes.or(self.rotate_ms).is_some() { DELIVERY_FROM } else { FIRST_VERSION }
    }

    fn normalize(&mut self, _: &mut Option<SinkCredentials>) {
        self.name = trim(&self.name).to_owned();
    }

    fn check(&self, _: &NodeSettings) -> Result<(), Invalid> {
        AppId::parse(&self.name)
            .map_err(|invalid| Invalid::new("name", invalid.0.replacen("app_id", "name", 1)))?;
        check_range("rotate_bytes", self.rotate_bytes, 4 << 10..=1 << 40)?;
        check_range("rotate_ms", self.rotate_ms, 1_000..=366 * 86_400_000)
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
        format!("append to files in {}", self.name)
    }
}
