//! The content of a run's `results.json`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::figures::Figures;
use crate::check::{Finding, Verdict};
use crate::settings::Settings;

/// What is known after a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Results {
    /// The worst of all findings.
    pub verdict: Verdict,
    /// What each checker says.
    pub findings: Vec<Finding>,
    /// Figures for people.
    pub figures: Figures,
    /// The settings with which the run can be repeated.
    pub settings: Settings,
    /// The machine: kernel, date.
    pub machine: BTreeMap<String, String>,
}
