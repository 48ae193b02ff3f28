//! The result of one measurement of one side.

use std::time::Duration;

use serde::Serialize;

/// The percentiles that are recorded for a distribution.
pub(super) const PERCENTILES: [f64; 12] =
    [0.0, 1.0, 5.0, 10.0, 25.0, 50.0, 75.0, 90.0, 95.0, 99.0, 99.9, 100.0];

/// The raw results of a load.
#[derive(Debug, Default)]
pub(super) struct Measured {
    /// The latencies of successful requests that started after the warm-up.
    pub(super) latencies: Vec<Duration>,
    /// Requests that failed.
    pub(super) failed: u64,
    /// All requests, including the warm-up.
    pub(super) requests: u64,
    /// Duration of the measurement.
    pub(super) seconds: f64,
}

impl Measured {
    /// Merges a concurrent measurement into this one.
    pub(super) fn join(&mut self, other: Measured) {
        let seconds = self.seconds;
        self.add(other);
        self.seconds = seconds;
    }

    /// Adds a later measurement to this one.
    pub(super) fn add(&mut self, other: Measured) {
        self.latencies.extend(other.latencies);
        self.failed += other.failed;
        self.requests += other.requests;
        self.seconds += other.seconds;
    }

    /// Reduces the raw results to a sample.
    pub(super) fn sample(self) -> Sample {
        let mut ms: Vec<f64> =
            self.latencies.iter().map(|latency| latency.as_secs_f64() * 1e3).collect();
        ms.sort_unstable_by(f64::total_cmp);
        Sample {
            value: ms.len() as f64 / self.seconds,
            latency_ms: PERCENTILES.map(|percent| percentile(&ms, percent)).to_vec(),
            failed: self.failed,
            cpu: None,
        }
    }
}

/// One measurement of one side.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    /// The row's main figure, in the row's unit.
    pub(super) value: f64,
    /// Latencies at [`PERCENTILES`]; empty if the row has none.
    pub(super) latency_ms: Vec<f64>,
    /// Requests that failed.
    pub(super) failed: u64,
    /// CPU time per request.
    pub(super) cpu: Option<Cpu>,
}

impl Sample {
    /// Returns a sample that consists of a single value.
    pub(super) fn of(value: f64) -> Self {
        Self { value, latency_ms: Vec::new(), failed: 0, cpu: None }
    }

    /// Returns the latency at one of the recorded percentiles.
    pub(super) fn latency(&self, percent: f64) -> Option<f64> {
        let index = PERCENTILES.iter().position(|kept| *kept == percent)?;
        self.latency_ms.get(index).copied().filter(|latency| latency.is_finite())
    }
}

/// CPU time per request, in µs.
#[derive(Clone, Copy, Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(super) struct Cpu {
    /// The CPU time of all servers combined, in µs.
    pub(super) servers_us: f64,
    /// The CPU time of the load generator, in µs.
    pub(super) load_us: f64,
}

/// Returns the nearest-rank percentile of sorted numbers; NaN if there are none.
pub(super) fn percentile(sorted: &[f64], percent: f64) -> f64 {
    let rank = (sorted.len() as f64 * percent / 100.0).ceil() as usize;
    sorted.get(rank.max(1) - 1).copied().unwrap_or(f64::NAN)
}

/// Returns the median of numbers in any order; `None` if there are none.
pub(super) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_unstable_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => None,
        count if count % 2 == 1 => Some(sorted[middle]),
        _ => Some((sorted[middle - 1] + sorted[middle]) / 2.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_nearest_ranks() {
        let numbers: Vec<f64> = (1..=30).map(f64::from).collect();
        assert_eq!(percentile(&numbers, 50.0), 15.0);
        assert_eq!(percentile(&numbers, 99.0), 30.0);
        assert_eq!(percentile(&numbers, 0.0), 1.0);
        assert!(percentile(&[], 50.0).is_nan());
    }

    #[test]
    fn the_median_of_an_even_number_is_between_the_middle_two() {
        assert_eq!(median(&[4.0, 1.0, 3.0, 2.0]), Some(2.5));
        assert_eq!(median(&[3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&[]), None);
    }
}
