//! The content of a run's `results.json`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::statistics::Statistics;
use crate::check::{Finding, Verdict};
use crate::settings::Settings;

/// The results of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Results {
    /// The worst verdict of all findings.
    pub verdict: Verdict,
    /// Each checker's finding.
    pub findings: Vec<Finding>,
    /// Statistics for the report.
    pub figures: Statistics,
    /// The settings with which the run can be repeated.
    pub settings: Settings,
    /// The machine: kernel, date.
    pub machine: BTreeMap<String, String>,
}
