//! Validation of the options of Kafka sinks.

use peat_gateway_api_types::KafkaOptions;

use super::KafkaSink;
use crate::sinks::invalid::{check_range, check_region};
use crate::sinks::{Invalid, server_url};

/// The librdkafka properties that a sink may set. Any other could reorder or lose records, weaken the connection's
/// security, or make the node read a file, load a library or run a command.
const PROPERTIES: [&str; 17] = [
    "batch.num.messages",
    "broker.address.family",
    "client.id",
    "client.rack",
    "compression.level",
    "connections.max.idle.ms",
    "linger.ms",
    "metadata.max.age.ms",
    "reconnect.backoff.max.ms",
    "reconnect.backoff.ms",
    "request.timeout.ms",
    "retry.backoff.max.ms",
    "retry.backoff.ms",
    "socket.connection.setup.timeout.ms",
    "socket.keepalive.enable",
    "socket.timeout.ms",
    "topic.metadata.refresh.interval.ms",
];

/// Validates a sink's options against its settings.
pub(in crate::sinks) fn check_options(
    sink: &KafkaSink,
    options: &KafkaOptions,
) -> Result<(), Invalid> {
    let KafkaOptions {
        oauth_token_url,
        oauth_scope,
        oauth_audience,
        oauth_extensions,
        msk_iam_region,
        ..
    } = options;
    let methods = [sink.sasl.is_some(), oauth_token_url.is_some(), msk_iam_region.is_some()];
    let conflicts = [
        (
            methods.into_iter().filter(|is_set| *is_set).count() > 1,
            "set only one of sasl, oauth_token_url and msk_iam_region",
        ),
        (
            (oauth_scope.is_some() || oauth_audience.is_some() || !oauth_extensions.is_empty())
                && oauth_token_url.is_none(),
            "oauth_scope, oauth_audience and oauth_extensions require oauth_token_url",
        ),
        (options.zstd && sink.compression.is_some(), "set only one of zstd and compression"),
        (
            options.omit_schema && !sink.needs_state_payload(),
            "omit_schema requires the envelope 'debezium'",
        ),
    ];
    if let Some((_, why)) = conflicts.into_iter().find(|(applies, _)| *applies) {
        return Err(Invalid::new("kafka", why));
    }
    if let Some(url) = oauth_token_url {
        server_url::parse(url, &["http", "https"]).map_err(|invalid| {
            Invalid::new("kafka/oauth_token_url", format!("oauth_token_url: {invalid}"))
        })?;
    }
    // RFC 7628, 3.1
    let is_extension = |(name, value): (&String, &String)| {
        !matches!(name.as_str(), "" | "auth")
            && name.bytes().all(|b| b.is_ascii_alphabetic())
            && value.bytes().all(|b| b.is_ascii_graphic() || b == b' ')
    };
    if !oauth_extensions.iter().all(is_extension) {
        let why = "must have names of letters other than 'auth', and values of printable ASCII";
        return Err(Invalid::of("kafka/oauth_extensions", why));
    }
    check_region("kafka/msk_iam_region", msk_iam_region.as_deref())?;
    check_range("kafka/request_bytes_max", options.request_bytes_max, 4 << 10..=64 << 20)?;
    options.properties.iter().try_for_each(|(name, value)| check_property(name, value))
}

fn check_property(name: &str, value: &str) -> Result<(), Invalid> {
    let invalid = |why: String| Invalid::new("kafka/properties", why);
    if !PROPERTIES.contains(&name) {
        let allowed = PROPERTIES.join(", ");
        return Err(invalid(format!("the property {name:?} can't be set; these can: {allowed}")));
    }
    #[cfg(feature = "kafka")]
    rdkafka::ClientConfig::new()
        .set(name, value)
        .create_native_config()
        .map_err(|error| invalid(format!("the property {name} has an invalid value: {error}")))?;
    #[cfg(not(feature = "kafka"))]
    let _ = value;
    Ok(())
}
