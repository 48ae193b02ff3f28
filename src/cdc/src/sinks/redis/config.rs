//! Validation of the settings of Redis sinks.

use std::collections::BTreeSet;

pub(crate) use peat_gateway_api_types::RedisSink;
use peat_gateway_host::saved_text::trim;
use peat_gateway_state::record::SINK_TEXT_BYTES_MAX;
use peat_gateway_state::version_gates::{DELIVERY_FROM, REPAIR_FROM};

use super::address::{self, Address};
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::invalid::check_range;
use crate::sinks::{Invalid, Kind, NodeSettings, Server, server_url};

/// In `redis://word@host`, the word is normally a password. If it is the `stored` user, which clients send back, it remains
/// the user.
pub(in crate::sinks) fn keep_user(given: &mut RedisSink, stored: &RedisSink) {
    if let Ok(Address { user: Some(user), .. }) = Address::parse(&stored.url) {
        given.url = address::mark_user(&given.url, &user);
    }
}

/// Returns the number of the sink's database, or `None` if its URL is invalid.
pub(in crate::sinks) fn database(sink: &RedisSink) -> Option<u16> {
    Some(Address::parse(&sink.url).ok()?.database)
}

impl Kind for RedisSink {
    fn version(&self) -> u16 {
        match Address::parse(&self.url) {
            Ok(address) if address.is_extended => REPAIR_FROM,
            _ => DELIVERY_FROM,
        }
    }

    fn normalize(&mut self, credentials: &mut Option<SinkCredentials>) {
        self.stream = trim(&self.stream).to_owned();
        self.url = address::without_password(trim(&self.url), credentials);
    }

    fn check(&self, _: &NodeSettings) -> Result<(), Invalid> {
        let address = Address::parse(&self.url)?;
        match (&address.primary_name, self.cluster) {
            (Some(_), true) => {
                return Err(Invalid::of("cluster", "cannot be combined with a Sentinel URL"));
            }
            (None, false) if address.endpoints.len() > 1 => {
                return Err(server_url::invalid(
                    "lists several servers; for a Redis Cluster, set cluster (--cluster); for a primary and its \
                     replicas, list their sentinels as redis+sentinel://host:26379,host:26379/NAME, or give only \
                     the primary",
                ));
            }
            _ => {}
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
        match Address::parse(&self.url) {
            // The token is the sentinels' password, if it differs from the primary's.
            Ok(Address { primary_name: Some(_), .. }) => &["user", "password", "token"],
            _ => &["user", "password"],
        }
    }

    fn accepts_certificates(&self) -> bool {
        Address::parse(&self.url).is_ok_and(|address| address.is_tls)
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        // Without a password, the client would silently connect as the default user.
        let has_user = Address::parse(&self.url)?.user(credentials).is_some();
        if has_user && credentials.password.is_none() {
            Err(Invalid::of(
                "password",
                "is required when a user is specified; a nopass user accepts any password",
            ))
        } else {
            Ok(())
        }
    }

    fn servers(&self) -> BTreeSet<String> {
        let Ok(Address { is_tls, endpoints, primary_name, .. }) = Address::parse(&self.url) else {
            return BTreeSet::from([self.url.clone()]);
        };
        // The same sentinels lead to other servers under another name.
        endpoints.iter().map(|endpoint| format!("{endpoint} {is_tls} {primary_name:?}")).collect()
    }

    fn hosts(&self) -> Vec<Server> {
        let endpoints = Address::parse(&self.url).unwrap_or_default().endpoints;
        endpoints.into_iter().map(|endpoint| (endpoint.host, endpoint.port)).collect()
    }

    fn request(&self) -> String {
        format!("XADD {}", self.stream)
    }
}
