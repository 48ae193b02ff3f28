//! The standard `process_*` metrics, read from `/proc` on every scrape, and the build's identity.

use std::fs;

use peat_gateway_crypto::mode::IS_FIPS;
use peat_gateway_host::metrics::{Definition, catalog};
use prometheus::Registry;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use rustix::process::{Resource, getrlimit};

/// The unit of times in `/proc` (`USER_HZ`), which is the same on all supported architectures.
const TICKS_PER_SECOND: f64 = 100.0;

const FEATURES: [(&str, bool); 11] = [
    ("aws-kms", cfg!(feature = "aws-kms")),
    ("fips", IS_FIPS),
    ("kafka", cfg!(feature = "kafka")),
    ("mqtt", cfg!(feature = "mqtt")),
    ("nats", cfg!(feature = "nats")),
    ("oidc", cfg!(feature = "oidc")),
    ("postgres", cfg!(feature = "postgres")),
    ("redis", cfg!(feature = "redis")),
    ("saml", cfg!(feature = "saml-protocol")),
    ("vault", cfg!(feature = "vault")),
    ("webhook", cfg!(feature = "webhook")),
];

#[derive(Clone)]
struct Process {
    descriptions: Vec<Desc>,
    /// Read once, because the boot time that it is based on moves when the clock is set.
    start_time: Option<f64>,
}

/// Registers the process and build metrics.
pub(super) fn register(registry: &Registry) {
    let features: Vec<_> = FEATURES.iter().filter(|(_, on)| *on).map(|(name, _)| *name).collect();
    let revision = option_env!("BUILD_REVISION").unwrap_or("unknown");
    peat_gateway_host::metrics::register(registry, catalog::BUILD_INFO.int_gauge_vec())
        .with_label_values(&[env!("CARGO_PKG_VERSION"), revision, &features.join(",")])
        .set(1);
    peat_gateway_host::metrics::register(registry, catalog::FIPS_MODE.int_gauge())
        .set(IS_FIPS.into());
    let descriptions = read(None).iter().map(|(metric, _)| metric.description()).collect();
    peat_gateway_host::metrics::register(
        registry,
        Process { descriptions, start_time: start_time() },
    );
}

impl Collector for Process {
    fn desc(&self) -> Vec<&Desc> {
        self.descriptions.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let values = read(self.start_time).into_iter();
        values.filter_map(|(metric, value)| Some(metric.sample(value?))).flatten().collect()
    }
}

/// Returns each metric's value, or `None` if it can't be read.
fn read(start_time: Option<f64>) -> [(Definition, Option<f64>); 7] {
    let stat = text("/proc/self/stat");
    let status = text("/proc/self/status");
    let ticks = stat_field(&stat, 14).zip(stat_field(&stat, 15));
    let bytes = |key| keyed(&status, key).map(|kib| kib * 1024.0);
    let open_files = fs::read_dir("/proc/self/fd").ok().map(|entries| entries.count() as f64);
    let files_max = getrlimit(Resource::Nofile).current.map(|limit| limit as f64);
    [
        (catalog::PROCESS_CPU, ticks.map(|(user, system)| (user + system) / TICKS_PER_SECOND)),
        (catalog::PROCESS_RESIDENT_MEMORY, bytes("VmRSS:")),
        (catalog::PROCESS_VIRTUAL_MEMORY, bytes("VmSize:")),
        (catalog::PROCESS_THREADS, keyed(&status, "Threads:")),
        (catalog::PROCESS_OPEN_FDS, open_files),
        (catalog::PROCESS_MAX_FDS, files_max),
        (catalog::PROCESS_START_TIME, start_time),
    ]
}

fn start_time() -> Option<f64> {
    let since_boot = stat_field(&text("/proc/self/stat"), 22)? / TICKS_PER_SECOND;
    Some(keyed(&text("/proc/stat"), "btime")? + since_boot)
}

/// The files contain the program's name, which need not be UTF-8.
fn text(path: &str) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// Returns a field after the second, numbered as in proc(5). The second is a name that may contain any character.
fn stat_field(stat: &str, number: usize) -> Option<f64> {
    stat.rsplit_once(')')?.1.split_whitespace().nth(number - 3)?.parse().ok()
}

/// Returns the number that follows `key` at the start of a line.
fn keyed(text: &str, key: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(key))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_found_whatever_the_program_is_named() {
        let stat = "7 (a) 1 (b) S 4 5 6 7 8 9 10 11 12 13 14 15\n";
        assert_eq!(
            [14, 15, 16].map(|field| stat_field(stat, field)),
            [Some(14.0), Some(15.0), None]
        );
        assert_eq!(keyed("Name:\tVmRSS: 1\nVmRSS:\t  12 kB\n", "VmRSS:"), Some(12.0));
        assert_eq!((stat_field("", 14), keyed("", "btime")), (None, None));
    }
}
