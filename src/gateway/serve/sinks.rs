//! The node settings that apply to sinks.

use peat_gateway_cdc::sinks::NodeSettings;
use peat_gateway_cluster::Handle;
use peat_gateway_config::Config;

use super::overrides;

pub(super) fn sink_settings(config: &Config, handle: &Handle) -> NodeSettings {
    let default = || config.gateway.data_dir.join("sinks");
    NodeSettings {
        kafka_brokers: config.cdc.kafka_brokers.clone(),
        file_sink_root: config.cdc.file_sink_dir.clone().unwrap_or_else(default),
        nats_url: config.cdc.nats_url.clone(),
        nats_stream_replicas: usize::try_from(config.cdc.nats_stream_replicas).unwrap_or(1),
        nats_ingress: config.ingress.nats_url.is_some(),
        webhook_allow_private: config.cdc.webhook_allow_private,
        webhook_proxy: config.cdc.webhook_proxy.clone(),
        outbound: overrides::outbound_policy(config, handle),
    }
}
