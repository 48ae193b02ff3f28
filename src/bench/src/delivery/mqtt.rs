//! The MQTT client library by itself: it publishes a file sink's output at QoS 1, without the sink's batches,
//! checkpoints and order per document.

use std::path::Path;
use std::time::Instant;

use anyhow::Context;
use bytes::Bytes;
use rumqttc::{AsyncClient, Event, MqttOptions, NetworkOptions, Packet, PublishOptions, QoS};
use serde_json::Value;
use tokio_util::task::AbortOnDropHandle;
use url::Url;

/// The sink's limits on unacknowledged messages, and on messages per write.
const IN_FLIGHT_MAX: u16 = 256;
const WRITE_MESSAGES_MAX: usize = 32;

/// Returns acknowledged messages per second.
pub(super) async fn measure(url: &str, file: &Path) -> anyhow::Result<f64> {
    let name = super::fresh_name();
    let message = |line: &str| {
        let event: Value = serde_json::from_str(line)?;
        let document = event["document_id"].as_str().context("an event has no document")?;
        anyhow::Ok((format!("{name}/{document}"), Bytes::from(line.to_owned())))
    };
    let messages: Vec<_> =
        std::fs::read_to_string(file)?.lines().map(message).collect::<Result<_, _>>()?;
    let count = messages.len();

    let url = Url::parse(url)?;
    let host = url.host_str().context("the broker's URL has no host")?.to_owned();
    let mut network = NetworkOptions::new();
    network.set_tcp_nodelay(true);
    let mut options = MqttOptions::new(&name, (host, url.port().unwrap_or(1883)));
    options
        .set_network_options(network)
        .set_outgoing_inflight_upper_limit(IN_FLIGHT_MAX)
        .set_max_request_batch(WRITE_MESSAGES_MAX);
    let (client, mut events) = AsyncClient::builder(options).capacity(IN_FLIGHT_MAX.into()).build();
    while !matches!(events.poll().await?, Event::Incoming(Packet::ConnAck(_))) {}

    let started = Instant::now();
    let acknowledged = AbortOnDropHandle::new(tokio::spawn(async move {
        for _ in 0..count {
            while !matches!(events.poll().await?, Event::Incoming(Packet::PubAck(_))) {}
        }
        anyhow::Ok(())
    }));
    for (topic, payload) in messages {
        // The event loop has ended if this fails, and its own error says why.
        if client.publish(topic, payload, PublishOptions::new(QoS::AtLeastOnce)).await.is_err() {
            break;
        }
    }
    acknowledged.await??;
    Ok(count as f64 / started.elapsed().as_secs_f64())
}
