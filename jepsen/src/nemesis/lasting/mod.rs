//! Faults that don't end, and the probes that measure a cluster under them.

mod fault;
mod gateway;
pub(crate) mod probe;

use anyhow::Result;

pub(crate) use self::fault::LastingFault;
pub(crate) use self::gateway::Gateway;
use crate::harness::network::{HostIndex, Network};

/// A cluster that lasting faults are injected into. Its nodes listen on the same ports as the gateway's.
pub(crate) trait System: Sync {
    fn network(&self) -> &Network;
    fn leader(&self) -> Result<HostIndex>;
    fn kill(&self, host: HostIndex);
    fn pause(&self, host: HostIndex);
    /// Sends one write to a node, and returns whether it was acknowledged.
    fn write(&self, host: HostIndex) -> bool;
    /// Returns whether a node tells load balancers to send it requests.
    fn is_ready(&self, host: HostIndex) -> bool;
}
