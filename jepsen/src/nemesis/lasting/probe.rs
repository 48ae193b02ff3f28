//! Measures for how long nodes serve no writes.
//!
//! Probes start at a fixed rate, whether or not earlier ones have returned. The result is therefore the time until a
//! new request succeeds, and doesn't depend on how long a system lets a doomed request wait.

use std::time::{Duration, Instant};

use super::System;
use crate::harness::network::HostIndex;

/// The time between two probes of a node, and so the resolution of the results.
const INTERVAL: Duration = Duration::from_millis(100);
/// The request timeout of a probe.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);

/// The results of the probes.
pub(crate) struct Gaps {
    /// The longest time for which a node of the majority acknowledged no write.
    pub write: Duration,
    /// The longest time for which any node was ready but acknowledged no write.
    pub ready: Duration,
}

/// One probe of one node. Times are relative to the start of the fault.
struct Sample {
    host: HostIndex,
    started: Duration,
    is_ready: bool,
    acknowledged: Option<Duration>,
}

pub(crate) fn measure(system: &impl System, majority: &[HostIndex], duration: Duration) -> Gaps {
    let began = Instant::now();
    let nodes = system.network().nodes();
    let samples: Vec<Sample> = std::thread::scope(|scope| {
        let mut probes = Vec::new();
        while began.elapsed() < duration {
            probes.extend((0..nodes).map(|host| {
                let started = began.elapsed();
                let write = scope.spawn(move || system.write(host).then(|| began.elapsed()));
                (host, started, scope.spawn(move || system.is_ready(host)), write)
            }));
            std::thread::sleep(INTERVAL);
        }
        let finished = probes.into_iter().map(|(host, started, is_ready, write)| Sample {
            host,
            started,
            is_ready: is_ready.join().expect("a probe doesn't panic"),
            acknowledged: write.join().expect("a probe doesn't panic"),
        });
        finished.collect()
    });
    let of = |host| samples.iter().filter(move |sample| sample.host == host);
    let writes = |host| of(host).filter_map(|sample| sample.acknowledged);
    let unready = |host| of(host).filter(|sample| !sample.is_ready).map(|sample| sample.started);
    let write = majority.iter().map(|host| longest_gap(writes(*host), duration)).max();
    let ready = (0..nodes).map(|host| longest_gap(writes(host).chain(unready(host)), duration));
    Gaps { write: write.unwrap_or(duration), ready: ready.max().unwrap_or(duration) }
}

/// Returns the longest time between 0 and `end` that contains none of the `times`.
pub(crate) fn longest_gap(times: impl Iterator<Item = Duration>, end: Duration) -> Duration {
    let mut times: Vec<_> = times.filter(|time| *time < end).chain([Duration::ZERO, end]).collect();
    times.sort_unstable();
    times.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap_or(end)
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_at_the_start_and_at_the_end_count() {
        for (times, expected) in [(&[][..], 10), (&[7, 9], 7), (&[2, 1, 12], 8), (&[1, 9, 3], 6)] {
            let times = times.iter().copied().map(Duration::from_secs);
            assert_eq!(longest_gap(times, Duration::from_secs(10)).as_secs(), expected);
        }
    }
}
