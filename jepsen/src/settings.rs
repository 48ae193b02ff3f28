//! The settings of one run.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::harness::destinations::Product;
use crate::nemesis::{Class, Schedule};

/// The inputs of a run, stored with the results so that the run can be repeated.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Settings {
    /// The mode that started the run, such as `smoke`.
    pub mode: String,
    /// The seed of all of the suite's random choices. Timing still depends on the machine.
    pub seed: u64,
    /// The number of gateway nodes.
    pub nodes: usize,
    /// The path of the `peat-gateway` binary under test.
    pub gateway: PathBuf,
    /// An earlier build of the gateway, for rolling restarts between two builds.
    pub previous: Option<PathBuf>,
    /// Duration of the warm-up phase, which has no faults, in seconds.
    pub warm_up_s: u64,
    /// Duration of the fault phase, in seconds.
    pub chaos_s: u64,
    /// The number of clients that read and write registers.
    pub clients: usize,
    /// The pause between a client's operations, in milliseconds.
    pub pause_ms: u64,
    /// The number of mesh nodes that write documents.
    pub mesh_nodes: usize,
    /// Changes per second written by each mesh node.
    pub mesh_rate: u32,
    /// The servers that receive the payload `state`, besides the sinks that every run has.
    #[serde(default)]
    pub destinations: Vec<Product>,
    /// The faults of the run, with their times.
    pub schedule: Schedule,
    /// The classes of faults that must have been installed for the verdict `true`.
    pub required: Vec<Class>,
    /// A bug to inject into the gateway, which must be built with the `mutants` feature.
    pub mutant: Option<String>,
}
