//! Checks whether this node could deliver to a sink's destination. No event is sent, so a follower may check too.

use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_api_types::SinkRoute;
use peat_gateway_config::{Environment, Process, Secret};
use peat_gateway_net::guard::{Guard, ResolveError};
use peat_gateway_net::proxy_for;
use peat_gateway_state::ids::OrgId;
use reqwest::Url;
use tokio::net::TcpStream;

use super::{Invalid, Kind, NodeSettings, Server, Settings, Target, file, kafka, s3, server_url};

/// Maximum number of a sink's servers that are tried.
const SERVERS_MAX: usize = 4;

/// The servers that a sink connects to first, and the policy for them.
struct Route {
    guard: Guard,
    servers: Vec<Server>,
}

/// Returns whether the sink's directory is writable, or one of its servers accepts a TCP connection within `timeout`.
///
/// # Errors
/// The cause is on this node: its build, its settings, its outbound policy or its volume.
pub(crate) async fn probe(
    org: &OrgId,
    settings: &Settings,
    node: &NodeSettings,
    timeout: Duration,
) -> Result<bool, Invalid> {
    settings.client()?;
    let guard = node.server_guard(org.as_str());
    let webhook_proxy = node.webhook_proxy.as_ref().map(Secret::expose);
    let route = match &settings.target {
        Target::File(target) => {
            return file::check_writable(&target.sink, org, node, timeout).await.map(|()| true);
        }
        Target::S3(target) => {
            let endpoint = s3::endpoint(&target.bucket);
            let direct = Route { guard, servers: Vec::from_iter(server_url::server(&endpoint, 0)) };
            match target.access.route {
                Some(SinkRoute::Direct) => direct,
                _ => through_proxy(&endpoint, webhook_proxy)?.unwrap_or(direct),
            }
        }
        Target::Webhook(sink) => {
            let direct = Route { guard: node.webhook_guard(org.as_str()), servers: sink.hosts() };
            match webhook_proxy {
                Some(_) => through_proxy(&sink.url, webhook_proxy)?.unwrap_or(direct),
                None => direct,
            }
        }
        Target::Kafka(target) if target.sink.brokers.is_empty() => {
            Route::of_platform(kafka::servers(&kafka::brokers(&target.sink, node)?))
        }
        Target::Nats(target) if target.sink.url.is_empty() => {
            let missing = || Invalid::new("url", "PEAT_CDC_NATS_URL isn't set");
            let mut target = target.clone();
            target.sink.url = node.nats_url.clone().ok_or_else(missing)?;
            Route::of_platform(target.hosts())
        }
        Target::Kafka(_)
        | Target::Nats(_)
        | Target::Redis(_)
        | Target::Postgres(_)
        | Target::Mqtt(_) => Route { guard, servers: settings.kind().hosts() },
    };
    route.connect_any(timeout).await
}

/// Returns the route to the proxy for `url`, if it has one.
fn through_proxy(url: &str, webhook_proxy: Option<&str>) -> Result<Option<Route>, Invalid> {
    let url = Url::parse(url).map_err(|error| Invalid::new("url", error.to_string()))?;
    let proxy = proxy_for(&url, webhook_proxy, &Process.variables())
        .map_err(|error| Invalid::new("", error.to_string()))?;
    Ok(proxy.map(|proxy| Route::of_platform(Vec::from_iter(server_url::server(proxy.as_str(), 0)))))
}

impl Route {
    /// The outbound policy doesn't apply to servers in the node's own settings.
    fn of_platform(servers: Vec<Server>) -> Self {
        Self { guard: Guard::unrestricted(), servers }
    }

    /// Fails if the policy denies every server.
    async fn connect_any(&self, timeout: Duration) -> Result<bool, Invalid> {
        let attempts = self.servers.iter().take(SERVERS_MAX);
        let attempts = attempts.map(|server| tokio::time::timeout(timeout, self.connect(server)));
        let results =
            join_all(attempts).await.into_iter().map(|result| result.unwrap_or(Ok(false)));
        let best = results.max_by_key(|result| result.as_ref().ok().copied());
        best.unwrap_or(Ok(false))
    }

    async fn connect(&self, server: &Server) -> Result<bool, Invalid> {
        let (host, port) = server;
        match self.guard.resolve(host, *port).await {
            Ok(addresses) => Ok(TcpStream::connect(addresses.as_slice()).await.is_ok()),
            Err(ResolveError::Denied(denied)) => Err(Invalid::new("", denied.to_string())),
            Err(ResolveError::Lookup(_)) => Ok(false),
        }
    }
}

#[cfg(test)]
#[cfg(feature = "full")]
mod tests {
    use serde_json::{Value, json};
    use tokio::net::TcpListener;

    use super::*;

    async fn probe_with(sink_type: Value, options: Value, node: &NodeSettings) -> Option<bool> {
        let sink_type = serde_json::from_value(sink_type).unwrap();
        let settings = Settings::new(sink_type, serde_json::from_value(options).unwrap()).unwrap();
        let org = OrgId::parse("acme").unwrap();
        probe(&org, &settings, node, Duration::from_secs(30)).await.ok()
    }

    #[tokio::test]
    async fn servers_from_the_nodes_settings_and_buckets_are_probed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let bare = NodeSettings::default();
        let node = NodeSettings {
            kafka_brokers: Some(address.to_string()),
            nats_url: Some(format!("nats://{address}")),
            webhook_allow_private: true,
            ..NodeSettings::default()
        };
        for sink_type in [
            json!({ "Kafka": { "topic": "acme.events" } }),
            json!({ "Nats": { "subject_prefix": "acme" } }),
            json!({ "Webhook": { "url": format!("http://{address}/") } }),
        ] {
            assert_eq!(probe_with(sink_type.clone(), json!({}), &node).await, Some(true));
            assert_eq!(probe_with(sink_type, json!({}), &bare).await, None, "a local failure");
        }
        let s3 = json!({ "url": "s3://bucket/events", "endpoint": format!("http://{address}") });
        let options = json!({ "s3": s3, "route": "direct" });
        let file = json!({ "File": { "name": "events" } });
        assert_eq!(probe_with(file, options, &bare).await, Some(true));
    }

    #[tokio::test]
    async fn a_directory_is_checked_without_leaving_anything_behind() {
        let root = tempfile::tempdir().unwrap();
        let node = NodeSettings { file_sink_root: root.path().into(), ..NodeSettings::default() };
        let file = json!({ "File": { "name": "events" } });
        assert_eq!(probe_with(file.clone(), json!({}), &node).await, Some(true));
        assert_eq!(std::fs::read_dir(root.path()).unwrap().count(), 0);
        std::fs::write(root.path().join("acme"), "not a directory").unwrap();
        assert_eq!(probe_with(file, json!({}), &node).await, None);
    }
}
