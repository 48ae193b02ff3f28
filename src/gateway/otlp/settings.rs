//! Validates the tracing configuration.
//!
//! The SDK could read most of these variables itself, but it ignores many invalid values silently, and is on by
//! default.

use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::resource::TelemetryResourceDetector;
use opentelemetry_sdk::trace::{BatchConfig, BatchConfigBuilder, Sampler};
use peat_gateway_config::Problems;
use peat_gateway_host::environment::Environment;

use super::transport::Transport;
use super::variables::{DURATION_MS_MAX, Variables, choice, ignore, number, pairs};

const SAMPLERS: [&str; 6] = [
    "always_on",
    "always_off",
    "traceidratio",
    "parentbased_always_on",
    "parentbased_always_off",
    "parentbased_traceidratio",
];
/// Maximum configurable length of the span queue, which is allocated at startup.
const QUEUE_SPANS_MAX: u32 = 262_144;

/// A valid configuration with tracing turned on.
pub(crate) struct Settings {
    pub(super) transport: Transport,
    pub(super) sampler: Sampler,
    pub(super) resource: Resource,
    pub(super) batches: BatchConfig,
    pub(super) is_compression_ignored: bool,
}

impl Settings {
    /// Reads the variables and the certificate files that they name. Returns `None` if tracing is off. Logs
    /// a warning for each value that is ignored.
    ///
    /// # Errors
    /// Every invalid endpoint, header and certificate. Values aren't checked while tracing is off.
    pub(crate) fn read(
        environment: &dyn Environment,
        node_name: Option<&str>,
    ) -> Result<Option<Self>, Problems> {
        let all = environment.variables();
        let mut variables = Variables { all: &all, problems: Vec::new() };
        if !is_on(&variables) {
            return Ok(None);
        }
        let transport = Transport::read(&mut variables, environment);
        let sampler = sampler(&variables);
        let resource = resource(&variables, node_name, environment.host_name());
        let batches = batches(&variables);
        let compression = variables.exporter("COMPRESSION");
        let is_compression_ignored =
            compression.is_some_and(|method| !method.value.eq_ignore_ascii_case("none"));
        match transport.filter(|_| variables.problems.is_empty()) {
            Some(transport) => {
                Ok(Some(Self { transport, sampler, resource, batches, is_compression_ignored }))
            }
            None => Err(Problems(variables.problems)),
        }
    }
}

/// Tracing is on if an endpoint or an exporter is set, and nothing disables it.
fn is_on(variables: &Variables<'_>) -> bool {
    let exporter = choice(variables.get("OTEL_TRACES_EXPORTER"), &["otlp", "none"]);
    (exporter.is_some() || variables.exporter("ENDPOINT").is_some())
        && choice(variables.get("OTEL_SDK_DISABLED"), &["true", "false"]) != Some("true")
        && exporter != Some("none")
}

fn sampler(variables: &Variables<'_>) -> Sampler {
    let name = choice(variables.get("OTEL_TRACES_SAMPLER"), &SAMPLERS);
    let name = name.unwrap_or("parentbased_always_on");
    let root = match name.trim_start_matches("parentbased_") {
        "always_off" => Sampler::AlwaysOff,
        "traceidratio" => Sampler::TraceIdRatioBased(ratio(variables).unwrap_or(1.0)),
        _ => Sampler::AlwaysOn,
    };
    if name.starts_with("parentbased_") { Sampler::ParentBased(Box::new(root)) } else { root }
}

fn ratio(variables: &Variables<'_>) -> Option<f64> {
    let variable = variables.get("OTEL_TRACES_SAMPLER_ARG")?;
    variable.value.parse().ok().filter(|ratio| (0.0..=1.0).contains(ratio)).or_else(|| {
        let problem = format!("is {:?}; use a ratio from 0 to 1, such as 0.05", variable.value);
        ignore(variable, &problem)
    })
}

fn resource(variables: &Variables<'_>, node_name: Option<&str>, host: String) -> Resource {
    let defaults = [
        KeyValue::new("service.name", "peat-gateway"),
        KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
        KeyValue::new("service.instance.id", node_name.unwrap_or(&host).to_owned()),
        KeyValue::new("host.name", host),
    ];
    // The specification discards the whole list if one entry is invalid.
    let given = variables.get("OTEL_RESOURCE_ATTRIBUTES");
    let given = given.and_then(|list| pairs(list).map_or_else(|why| ignore(list, &why), Some));
    let name = variables.get("OTEL_SERVICE_NAME");
    // Later attributes replace earlier ones.
    Resource::builder_empty()
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_attributes(defaults)
        .with_attributes(given.into_iter().flatten().map(|(key, value)| KeyValue::new(key, value)))
        .with_attributes(name.map(|name| KeyValue::new("service.name", name.value.to_owned())))
        .build()
}

fn batches(variables: &Variables<'_>) -> BatchConfig {
    let read = |name: &str, max: u32, unit: &str| number(variables.get(name), 1..=max, unit);
    let delay_ms = read("OTEL_BSP_SCHEDULE_DELAY", DURATION_MS_MAX, "milliseconds");
    let queue = read("OTEL_BSP_MAX_QUEUE_SIZE", QUEUE_SPANS_MAX, "spans").unwrap_or(2048);
    let batch = read("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", QUEUE_SPANS_MAX, "spans").unwrap_or(512);
    BatchConfigBuilder::default()
        .with_scheduled_delay(Duration::from_millis(delay_ms.unwrap_or(5000).into()))
        .with_max_queue_size(queue as usize)
        .with_max_export_batch_size(batch.min(queue) as usize)
        .build()
}
