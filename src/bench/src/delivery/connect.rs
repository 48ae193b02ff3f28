//! The usual alternative to the Kafka sink: Kafka Connect's file source, reading a file sink's output into
//! the same broker.

use std::path::Path;
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, Producer};

use crate::servers::{Servers, foreign, free_ports, wait_until};

/// Timeout for fetching a topic's end offset from the broker.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns lines per second from the first record to the last, which excludes JVM startup. The producer has
/// the same settings as the sink.
pub(super) async fn measure(
    libraries: &Path,
    brokers: &str,
    file: &Path,
    lines: usize,
    directory: &Path,
) -> anyhow::Result<f64> {
    let topic = super::fresh_name();
    let [worker, source, offsets] = ["worker.properties", "source.properties", "offsets"]
        .map(|name| directory.join(format!("{topic}-{name}")));
    let settings = format!(
        "bootstrap.servers={brokers}
         listeners=http://127.0.0.1:{}
         offset.storage.file.filename={}
         plugin.discovery=service_load
         key.converter=org.apache.kafka.connect.storage.StringConverter
         value.converter=org.apache.kafka.connect.storage.StringConverter
         producer.enable.idempotence=true
         producer.compression.type=lz4
         producer.linger.ms=2
         producer.batch.size=524288",
        free_ports(1)?[0],
        offsets.display()
    );
    std::fs::write(&worker, settings)?;
    std::fs::write(
        &source,
        format!(
            "name={topic}\nconnector.class=FileStreamSource\ntopic={topic}\nfile={}",
            file.display()
        ),
    )?;
    let mut java = foreign(Path::new("java"));
    java.arg("-cp")
        .arg(libraries.join("*"))
        .arg("org.apache.kafka.connect.cli.ConnectStandalone")
        .args([worker, source]);
    let mut servers = Servers::default();
    servers.add(java, directory.join("connect.log"));
    servers.start_all()?;
    let watcher: BaseProducer = ClientConfig::new().set("bootstrap.servers", brokers).create()?;
    let stored = |at_least: usize| {
        let ends = watcher.client().fetch_watermarks(&topic, 0, RESPONSE_TIMEOUT).ok();
        std::future::ready(ends.filter(|(_, end)| *end as usize >= at_least))
    };
    wait_until(&mut servers, "the first record of Kafka Connect", || stored(1)).await?;
    let started = Instant::now();
    wait_until(&mut servers, "all records of Kafka Connect, in a topic of one partition", || {
        stored(lines)
    })
    .await?;
    Ok(lines as f64 / started.elapsed().as_secs_f64())
}
