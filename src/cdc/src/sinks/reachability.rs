//! Checks whether this node could connect to a sink's destination. Nothing is sent, so a follower may check too.

use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_net::guard::Guard;
use peat_gateway_state::record::Sink;
use tokio::net::TcpStream;

use super::{Kind, NodeSettings, Server, Settings, SinkType, server_url};

/// Maximum number of a sink's servers that are tried.
const SERVERS_MAX: usize = 4;

/// Whether one of the sink's servers accepts a TCP connection within `timeout`, as far as the outbound policy allows.
pub async fn reaches_destination(sink: &Sink, node: &NodeSettings, timeout: Duration) -> bool {
    let Ok(settings) = Settings::read(&sink.sink_type) else { return false };
    let org = sink.org_id.as_str();
    let proxy = node.webhook_proxy.as_ref();
    let (guard, servers) = match (&settings.sink_type, proxy) {
        (SinkType::Webhook(_), Some(proxy)) => {
            (Guard::unrestricted(), Vec::from_iter(server_url::server(proxy.expose(), 0)))
        }
        (SinkType::Webhook(_), None) => (node.webhook_guard(org), settings.hosts()),
        _ => (node.server_guard(org), settings.hosts()),
    };
    let connect = async |(host, port): &Server| {
        let Ok(addresses) = guard.resolve(host, *port).await else { return false };
        TcpStream::connect(addresses.as_slice()).await.is_ok()
    };
    let attempts = servers
        .iter()
        .take(SERVERS_MAX)
        .map(|server| tokio::time::timeout(timeout, connect(server)));
    join_all(attempts).await.into_iter().any(|connected| connected.unwrap_or(false))
}
