//! Chooses the node's memory budget (ADR 0047).

use peat_gateway_config::{Config, Process};
use peat_gateway_host::memory::MemoryLimit;
use peat_gateway_observer::MemoryBudget;

/// The default budget is the available memory divided by this. The remainder is for the store, connections,
/// deliveries, and the document that is being decoded.
const AVAILABLE_PER_BUDGET: u64 = 4;

/// Sets the budget from the configuration or the memory limit, and logs it.
pub(super) fn set_budget(config: &Config, budget: &MemoryBudget) {
    let limit = MemoryLimit::read(&Process);
    let (bytes, source) = choose(config.mesh.memory_budget_mib, limit);
    budget.set_limit(bytes);
    tracing::info!(budget_mib = bytes >> 20, source, "memory budget set");
    if let MemoryLimit::Cgroup(available) | MemoryLimit::Physical(available) = limit
        && bytes > available / 2
    {
        tracing::warn!(
            budget_mib = bytes >> 20,
            available_mib = available >> 20,
            "the memory budget exceeds half of the available memory, so the node may run out; lower \
             PEAT_MESH_MEMORY_BUDGET_MIB or raise the memory limit"
        );
    }
}

/// Returns the budget in bytes, and what it was derived from.
fn choose(configured_mib: Option<u64>, limit: MemoryLimit) -> (u64, &'static str) {
    match (configured_mib, limit) {
        (Some(mib), _) => (mib.saturating_mul(1 << 20), "setting"),
        (None, MemoryLimit::Cgroup(bytes)) => (bytes / AVAILABLE_PER_BUDGET, "cgroup limit"),
        // Without a limit, the machine may be shared with other programs.
        (None, MemoryLimit::Physical(bytes)) => {
            (MemoryBudget::DEFAULT_BYTES.min(bytes / AVAILABLE_PER_BUDGET), "physical memory")
        }
        (None, MemoryLimit::Unknown) => (MemoryBudget::DEFAULT_BYTES, "default"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_budget_is_a_quarter_of_the_limit_and_capped_without_one() {
        let mib = |configured, limit| choose(configured, limit).0 >> 20;
        assert_eq!(mib(None, MemoryLimit::Cgroup(2 << 30)), 512);
        assert_eq!(mib(None, MemoryLimit::Cgroup(16 << 30)), 4096);
        assert_eq!(mib(None, MemoryLimit::Physical(1 << 30)), 256);
        assert_eq!(mib(None, MemoryLimit::Physical(64 << 30)), 512);
        assert_eq!(mib(Some(100), MemoryLimit::Cgroup(2 << 30)), 100);
    }
}
