//! The settings of one run.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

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
    /// Seconds of work without faults.
    pub warm_up_s: u64,
    /// Seconds with faults.
    pub chaos_s: u64,
    /// The number of clients that read and write registers.
    pub clients: usize,
    /// The pause between two operations of a client, milliseconds.
    pub pause_ms: u64,
    /// The number of mesh nodes that write documents.
    pub mesh_nodes: usize,
    /// Changes that each mesh node writes a second.
    pub mesh_rate: u32,
    /// The faults of the run, with their times.
    pub schedule: Schedule,
    /// The classes of faults that must have been installed for the verdict `true`.
    pub required: Vec<Class>,
    /// A bug that is planted in the gateway, which must be built with the feature `mutants`.
    pub mutant: Option<String>,
}
