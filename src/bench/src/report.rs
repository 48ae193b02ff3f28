//! The rows of a run: measurements, targets and verdicts.

use std::collections::BTreeMap;

use serde::Serialize;

use super::machine::Machine;
use super::sample::{Cpu, PERCENTILES, Sample, median, percentile};
use super::suite::{Baseline, Check, Spec};

/// The name of the gateway's side.
pub(super) const OURS: &str = "peat-gateway";

/// All measurements, by row and side.
#[derive(Debug, Default)]
pub(super) struct Report {
    rows: BTreeMap<&'static str, Row>,
    /// Baselines that rows need but that aren't installed.
    missing: Vec<(Baseline, String)>,
}

#[derive(Debug, Default)]
struct Row {
    /// Each sample with its round.
    sides: BTreeMap<String, Vec<(usize, Sample)>>,
    notes: Vec<String>,
}

/// The whole run, as it is written to the file.
#[derive(Serialize)]
#[cfg_attr(test, derive(serde::Deserialize), serde(bound(deserialize = "'de: 'static")))]
pub(super) struct Run {
    pub(super) commit: Option<String>,
    pub(super) machine: Machine,
    pub(super) opponents: Vec<String>,
    pub(super) rounds: u32,
    pub(super) seconds: f64,
    pub(super) quick: bool,
    pub(super) rows: Vec<Outcome>,
    /// Measurements that failed.
    pub(super) failures: Vec<String>,
}

/// A row with its verdict.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(super) struct Outcome {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) unit: &'static str,
    /// The median of the gateway's rounds.
    pub(super) ours: Option<f64>,
    /// The median of the baseline that the row is compared with.
    pub(super) theirs: Option<f64>,
    /// The median of the per-round ratios of the gateway to the baseline.
    pub(super) ratio: Option<f64>,
    /// The lowest ratio of any round.
    pub(super) ratio_min: Option<f64>,
    /// The highest ratio of any round.
    pub(super) ratio_max: Option<f64>,
    /// The ratio of the 99th percentiles of the latencies.
    pub(super) latency_ratio: Option<f64>,
    /// A description of the target; a row without a target is informational.
    pub(super) target: Option<String>,
    /// Whether every target is met; `None` if there is no target.
    pub(super) met: Option<bool>,
    /// The baseline used for the comparison: the best one in this row.
    pub(super) opponent: Option<String>,
    /// The baselines that weren't installed. A row with a missing baseline never meets its target.
    pub(super) missing: Vec<String>,
    pub(super) checks: Vec<Verdict>,
    pub(super) sides: Vec<Side>,
    pub(super) notes: Vec<String>,
}

/// The result of one condition of a target.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(super) struct Verdict {
    pub(super) what: String,
    /// The number that is compared.
    pub(super) value: Option<f64>,
    pub(super) met: bool,
}

/// One side's numbers.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(super) struct Side {
    pub(super) name: String,
    pub(super) median: Option<f64>,
    pub(super) min: Option<f64>,
    pub(super) max: Option<f64>,
    /// Nearest-rank 99th percentile of `values`.
    pub(super) p99: Option<f64>,
    /// Medians over the rounds.
    pub(super) latency_p50_ms: Option<f64>,
    pub(super) latency_p99_ms: Option<f64>,
    /// Pairs of percentile and latency in ms: medians over the rounds.
    pub(super) latency: Vec<(f64, f64)>,
    pub(super) failed: u64,
    pub(super) cpu: Option<Cpu>,
    /// The value of each round, or of each event.
    pub(super) values: Vec<f64>,
}

/// The median and the extremes of a side's values.
pub(super) struct Spread {
    pub(super) median: f64,
    pub(super) min: f64,
    pub(super) max: f64,
}

impl Side {
    /// Returns `None` if nothing was measured.
    pub(super) fn spread(&self) -> Option<Spread> {
        Some(Spread { median: self.median?, min: self.min?, max: self.max? })
    }
}

impl Report {
    /// Returns an empty report. Rows whose baseline is missing can't meet their targets.
    pub(super) fn new(missing: Vec<(Baseline, String)>) -> Self {
        Self { rows: BTreeMap::new(), missing }
    }

    /// Adds a measurement of one side. Measurements in the same round were taken close together in time.
    pub(super) fn add(&mut self, row: &'static str, side: &str, round: usize, sample: Sample) {
        let row = self.rows.entry(row).or_default();
        row.sides.entry(side.to_owned()).or_default().push((round, sample));
    }

    /// Adds a note to a row.
    pub(super) fn note(&mut self, row: &'static str, note: impl Into<String>) {
        self.rows.entry(row).or_default().notes.push(note.into());
    }

    /// Returns the verdicts of the selected rows, in the suite's order. A row that could not be measured has
    /// no numbers.
    pub(super) fn outcomes(
        &self,
        specs: &[Spec],
        wanted: impl Fn(&'static str) -> bool,
    ) -> Vec<Outcome> {
        let empty = Row::default();
        let specs = specs.iter().filter(|spec| wanted(spec.name));
        let row = |spec: &Spec| self.rows.get(spec.name).unwrap_or(&empty);
        specs.map(|spec| self.outcome(spec, row(spec))).collect()
    }

    fn outcome(&self, spec: &Spec, row: &Row) -> Outcome {
        let mut sides: Vec<Side> =
            row.sides.iter().map(|(name, samples)| Side::of(name, samples)).collect();
        // The gateway comes first; the others stay in name order.
        sides.sort_by_key(|side| side.name != OURS);
        let ours = sides.iter().find(|side| side.name == OURS);
        let better = |a: &&Side, b: &&Side| {
            let order = a.median.unwrap_or(f64::NAN).total_cmp(&b.median.unwrap_or(f64::NAN));
            if spec.higher_is_better { order } else { order.reverse() }
        };
        let theirs = sides.iter().filter(|side| side.name != OURS).max_by(better);
        let missing: Vec<String> = self
            .missing
            .iter()
            .filter(|(baseline, _)| *baseline == spec.baseline)
            .map(|(_, name)| name.clone())
            .collect();
        let samples = |side: Option<&Side>| side.and_then(|side| row.sides.get(&side.name));
        let ratios = samples(ours).zip(samples(theirs)).map(|(a, b)| Ratios::of(a, b));
        let ratios = ratios.unwrap_or_default();
        let checks: Vec<Verdict> =
            spec.checks.iter().map(|check| check.verdict(ours, theirs, &ratios)).collect();
        let target = (!spec.checks.is_empty())
            .then(|| spec.checks.iter().map(Check::describe).collect::<Vec<_>>().join(", "));
        let met =
            target.is_some().then(|| missing.is_empty() && checks.iter().all(|check| check.met));
        let value = |side: Option<&Side>| side.and_then(|side| side.median);
        Outcome {
            name: spec.name,
            about: spec.about,
            unit: spec.unit,
            ours: value(ours),
            theirs: value(theirs),
            ratio: median(&ratios.values),
            ratio_min: ratios.values.iter().copied().reduce(f64::min),
            ratio_max: ratios.values.iter().copied().reduce(f64::max),
            latency_ratio: median(&ratios.latencies),
            target,
            met,
            opponent: theirs.map(|side| side.name.clone()),
            missing,
            checks,
            sides,
            notes: row.notes.clone(),
        }
    }
}

/// Returns the ratio of the gateway to the baseline, if both are present.
fn ratio(ours: Option<f64>, theirs: Option<f64>) -> Option<f64> {
    Some(ours? / theirs?).filter(|ratio| ratio.is_finite())
}

/// The ratio of the gateway to the baseline in each round that has both.
///
/// A temporary slowdown of the machine affects both, so a round's ratio is more reliable than its values.
#[derive(Debug, Default)]
struct Ratios {
    values: Vec<f64>,
    /// The ratios of the 99th percentiles of the latencies.
    latencies: Vec<f64>,
}

impl Ratios {
    fn of(ours: &[(usize, Sample)], theirs: &[(usize, Sample)]) -> Self {
        let rounds = ours.iter().map(|(round, _)| *round).max().map_or(0, |last| last + 1);
        let each = |pick: fn(&Sample) -> Option<f64>| {
            let in_round = |samples: &[(usize, Sample)], round| {
                let of_round = samples.iter().filter(|sample| sample.0 == round);
                median(&of_round.filter_map(|(_, sample)| pick(sample)).collect::<Vec<_>>())
            };
            (0..rounds)
                .filter_map(|round| ratio(in_round(ours, round), in_round(theirs, round)))
                .collect()
        };
        Self {
            values: each(|sample| Some(sample.value)),
            latencies: each(|sample| sample.latency(99.0)),
        }
    }
}

impl Side {
    fn of(name: &str, samples: &[(usize, Sample)]) -> Self {
        let samples: Vec<&Sample> = samples.iter().map(|(_, sample)| sample).collect();
        let mut values: Vec<f64> = samples.iter().map(|sample| sample.value).collect();
        let middle = median(&values);
        let raw = values.clone();
        values.sort_unstable_by(f64::total_cmp);
        let over_rounds = |pick: &dyn Fn(&Sample) -> Option<f64>| {
            median(&samples.iter().filter_map(|sample| pick(sample)).collect::<Vec<_>>())
        };
        let latency = PERCENTILES
            .iter()
            .filter_map(|percent| {
                Some((*percent, over_rounds(&|sample| sample.latency(*percent))?))
            })
            .collect();
        let cpu = |pick: fn(&Cpu) -> f64| over_rounds(&|sample| sample.cpu.as_ref().map(pick));
        Self {
            name: name.to_owned(),
            median: middle,
            min: values.first().copied(),
            max: values.last().copied(),
            p99: Some(percentile(&values, 99.0)).filter(|value| value.is_finite()),
            latency_p50_ms: over_rounds(&|sample| sample.latency(50.0)),
            latency_p99_ms: over_rounds(&|sample| sample.latency(99.0)),
            latency,
            failed: samples.iter().map(|sample| sample.failed).sum(),
            cpu: cpu(|cpu| cpu.servers_us)
                .zip(cpu(|cpu| cpu.load_us))
                .map(|(servers_us, load_us)| Cpu { servers_us, load_us }),
            values: raw,
        }
    }
}

impl Check {
    fn verdict(&self, ours: Option<&Side>, theirs: Option<&Side>, ratios: &Ratios) -> Verdict {
        let of = |side: Option<&Side>, pick: fn(&Side) -> Option<f64>| side.and_then(pick);
        let both = |pick: fn(&Side) -> Option<f64>| ratio(of(ours, pick), of(theirs, pick));
        let (value, met): (_, fn(f64, f64) -> bool) = match self {
            Check::RatioAtLeast(_) => (median(&ratios.values), |value, limit| value >= limit),
            Check::RatioAtMost(_) => (median(&ratios.values), |value, limit| value <= limit),
            Check::LatencyAtMost(_) => {
                (of(ours, |side| side.latency_p99_ms), |value, limit| value <= limit)
            }
            Check::NothingLost => {
                let lost = ours.map(|side| side.failed + theirs.map_or(0, |side| side.failed));
                (lost.map(|lost| lost as f64), |value, limit| value <= limit)
            }
            Check::LatencyRatioAtMost(_) => {
                (median(&ratios.latencies), |value, limit| value <= limit)
            }
            Check::MedianBelowTheirs => (both(|side| side.median), |value, limit| value < limit),
            Check::P99BelowTheirs => (both(|side| side.p99), |value, limit| value < limit),
            Check::MedianAtLeast(_) => {
                (of(ours, |side| side.median), |value, limit| value >= limit)
            }
            Check::MedianAtMost(..) => {
                (of(ours, |side| side.median), |value, limit| value <= limit)
            }
            Check::P99AtMost(..) => (of(ours, |side| side.p99), |value, limit| value <= limit),
            Check::MaxAtMost(..) => (of(ours, |side| side.max), |value, limit| value <= limit),
            Check::NothingFails => {
                (ours.map(|side| side.failed as f64), |value, limit| value <= limit)
            }
        };
        Verdict {
            what: self.describe(),
            value,
            met: value.is_some_and(|value| met(value, self.limit())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::suite::ROWS;
    use super::*;

    fn sample(value: f64, p99: f64) -> Sample {
        Sample { latency_ms: vec![p99; PERCENTILES.len()], ..Sample::of(value) }
    }

    fn outcome(report: &Report, name: &str) -> Outcome {
        let mut all = report.outcomes(&ROWS, |row| row == name);
        all.pop().expect("the row is in the suite")
    }

    #[test]
    fn faster_baseline_is_used_and_every_check_must_pass() {
        let row = "write/256-clients";
        let mut report = Report::default();
        report.add(row, OURS, 0, sample(1000.0, 10.0));
        report.add(row, "etcd 3.4.23", 0, sample(400.0, 30.0));
        report.add(row, "etcd 3.7.3", 0, sample(450.0, 19.0));
        let found = outcome(&report, row);
        assert_eq!(found.opponent.as_deref(), Some("etcd 3.7.3"));
        assert_eq!(found.ratio, Some(1000.0 / 450.0));
        // Fast enough, but the p99 is more than half of the baseline's.
        assert_eq!(found.met, Some(false));
        assert_eq!(found.checks.iter().map(|check| check.met).collect::<Vec<_>>(), [true, false]);
    }

    #[test]
    fn row_with_missing_baseline_does_not_meet_its_target() {
        let row = "write/256-clients";
        let mut report = Report::default();
        report.add(row, OURS, 0, sample(1e9, 0.1));
        assert_eq!(outcome(&report, row).met, Some(false));
        report.add(row, "etcd 3.4.23", 0, sample(1.0, 99.0));
        assert_eq!(outcome(&report, row).met, Some(true));
        report.missing.push((Baseline::Etcd, "etcd 3.7.3".to_owned()));
        let found = outcome(&report, row);
        assert_eq!((found.met, found.missing.len()), (Some(false), 1));
    }

    #[test]
    fn ratios_are_computed_per_round_and_skip_rounds_without_both_sides() {
        let row = "write/256-clients";
        let mut report = Report::default();
        for (round, (ours, theirs)) in
            [(900.0, 300.0), (100.0, 50.0), (880.0, 400.0)].iter().enumerate()
        {
            report.add(row, OURS, round, sample(*ours, 10.0));
            report.add(row, "etcd 3.4.23", round, sample(*theirs, 40.0));
        }
        report.add(row, OURS, 3, sample(1.0, 1000.0));
        let found = outcome(&report, row);
        assert_eq!(
            (found.ratio_min, found.ratio, found.ratio_max),
            (Some(2.0), Some(2.2), Some(3.0))
        );
        assert_eq!((found.latency_ratio, found.met), (Some(0.25), Some(true)));
    }

    #[test]
    fn shorter_gaps_are_better() {
        let mut report = Report::default();
        for gap in [400.0, 500.0, 700.0] {
            report.add("failover", OURS, 0, Sample::of(gap));
            report.add("failover", "etcd 3.4.23", 0, Sample::of(gap * 3.0));
            report.add("failover", "etcd 3.7.3", 0, Sample::of(gap * 2.0));
        }
        let found = outcome(&report, "failover");
        assert_eq!(found.opponent.as_deref(), Some("etcd 3.7.3"));
        assert_eq!(found.met, Some(true));
    }
}
