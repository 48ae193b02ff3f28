//! Settings and validation for Redis sinks.

use std::collections::BTreeSet;

use peat_gateway_cluster::saved_text::trim;
use peat_gateway_state::command::DELIVERY_FROM;
use peat_gateway_state::record::SINK_TEXT_BYTES_MAX;
use reqwest::Url;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::sinks::credentials::SinkCredentials;
use crate::sinks::kind::check_range;
use crate::sinks::{Invalid, Kind, NodeSettings, server_url};

/// Appends events to a Redis or Valkey stream.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisSink {
    /// The stream's key.
    pub(super) stream: String,
    /// `redis://[user@]host[:port][/database]`, or `rediss://` for TLS. For a cluster, a comma-separated list
    /// of any of its nodes. A password in the URL is moved to the credentials.
    pub(super) url: String,
    /// Whether the servers are a Redis Cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) cluster: bool,
    /// Trims the stream to approximately this many entries (`MAXLEN ~`), whether or not they have been read.
    /// No limit by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) maxlen: Option<u64>,
}

impl RedisSink {
    /// Returns the servers; there is at least one.
    pub(super) fn urls(&self) -> Result<Vec<Url>, Invalid> {
        self.url
            .split(',')
            .map(|url| server_url::parse_with_user(url, &["redis", "rediss"]))
            .collect()
    }
}

impl Kind for RedisSink {
    fn version(&self) -> u16 {
        DELIVERY_FROM
    }

    fn tidy(&mut self, credentials: &mut Option<SinkCredentials>) {
        self.stream = trim(&self.stream).to_owned();
        let urls = self.url.split(',').map(|url| server_url::without_password(url, credentials));
        self.url = urls.collect::<Vec<_>>().join(",");
    }

    fn check(&self, _: &NodeSettings) -> Result<(), Invalid> {
        server_url::check_length(&self.url)?;
        let urls = self.urls()?;
        if urls.len() > 1 && !self.cluster {
            return Err(server_url::refuse("may list multiple servers only if cluster is set"));
        }
        for url in &urls {
            let database = url.path().trim_start_matches('/');
            if url.query().is_some() || !(database.is_empty() || database.parse::<u16>().is_ok()) {
                return Err(server_url::refuse(
                    "may contain only a database number after the host",
                ));
            }
            if url.scheme() != urls[0].scheme() {
                return Err(server_url::refuse("must not mix redis:// and rediss://"));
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

    fn takes_certificates(&self) -> bool {
        self.urls().is_ok_and(|urls| urls.iter().all(|url| url.scheme() == "rediss"))
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        // Without a password, the client would silently connect as the default user.
        let has_user = self.urls()?.iter().any(|url| server_url::user(url, credentials).is_some());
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
