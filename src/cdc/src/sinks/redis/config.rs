//! Validation of the settings of Redis sinks.

use std::collections::BTreeSet;

pub(crate) use peat_gateway_api_types::RedisSink;
use peat_gateway_cluster::saved_text::trim;
use peat_gateway_state::command::DELIVERY_FROM;
use peat_gateway_state::record::SINK_TEXT_BYTES_MAX;
use reqwest::Url;

use crate::sinks::credentials::SinkCredentials;
use crate::sinks::kind::check_range;
use crate::sinks::{Invalid, Kind, NodeSettings, server_url};

/// Returns the servers; there is at least one.
pub(super) fn urls(sink: &RedisSink) -> Result<Vec<Url>, Invalid> {
    sink.url.split(',').map(|url| server_url::parse_with_user(url, &["redis", "rediss"])).collect()
}

impl Kind for RedisSink {
    fn version(&self) -> u16 {
        DELIVERY_FROM
    }

    fn normalize(&mut self, credentials: &mut Option<SinkCredentials>) {
        self.stream = trim(&self.stream).to_owned();
        let urls = self.url.split(',').map(|url| server_url::without_password(url, credentials));
        self.url = urls.collect::<Vec<_>>().join(",");
    }

    fn check(&self, _: &NodeSettings) -> Result<(), Invalid> {
        server_url::check_length(&self.url)?;
        let urls = urls(self)?;
        if urls.len() > 1 && !self.cluster {
            return Err(server_url::invalid("may list multiple servers only if cluster is set"));
        }
        for url in &urls {
            let database = url.path().trim_start_matches('/');
            if url.query().is_some() || !(database.is_empty() || database.parse::<u16>().is_ok()) {
                return Err(server_url::invalid(
                    "may contain only a database number after the host",
                ));
            }
            if url.scheme() != urls[0].scheme() {
                return Err(server_url::invalid("must not mix redis:// and rediss://"));
            }
        }
        if !(1..=SINK_TEXT_BYTES_MAX).contains(&self.stream.len()) {
            return Err(Invalid::of(
                "stream",
                &format!("must be 1 to {SINK_TEXT_BYTES_MAX} bytes long"),
            ));
        }
        check_range("maxlen", self.maxlen, 1..=u64::from(u32::MAX))
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        &["user", "password"]
    }

    fn accepts_certificates(&self) -> bool {
        urls(self).is_ok_and(|urls| urls.iter().all(|url| url.scheme() == "rediss"))
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        // Without a password, the client would silently connect as the default user.
        let has_user = urls(self)?.iter().any(|url| server_url::user(url, credentials).is_some());
        match has_user && credentials.password.is_none() {
            true => Err(Invalid::of("password", "is required when a user is specified")),
            false => Ok(()),
        }
    }

    fn servers(&self) -> BTreeSet<String> {
        self.url.split(',').map(server_url::origin).collect()
    }

    fn request(&self) -> String {
        format!("XADD {}", self.stream)
    }
}
