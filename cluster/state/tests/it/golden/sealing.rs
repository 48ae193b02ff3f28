//! Samples of the stored types for encryption keys.

use peat_gateway_state::Outcome;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::record::AuditAction as Action;
use peat_gateway_state::record::*;

use super::Samples;

fn rewrap() -> KeyRewrap {
    KeyRewrap {
        index: 300,
        key: "local:0011223344556677".into(),
        began_at: 1_700_000_000_000,
        rows_per_second: 100,
        total: 5,
        pass: 2,
        pass_began_at: 1_700_000_015_000,
        after: vec![0x13, 1],
        looked_at: 4,
        found: 3,
        rewrapped: 2,
        failed: 1,
        failure: Some("it is damaged".into()),
        finished_at: Some(1_700_000_016_000),
    }
}

/// Adds the samples of key reports and rewrap.
pub(super) fn add(samples: &mut Samples) {
    samples.add("full", &rewrap());
    samples.add_variants(&[Outcome::Rewrap(rewrap())]);
    samples.add_variants(&[Action::ReportKeys, Action::BeginRewrap, Action::FinishRewrap]);
    samples.add_variants(&[Action::ExportCredentials]);
    let keys = vec!["local:0011223344556677".into(), "plaintext".into()];
    samples.add("full", &NodeKeys { node: NodeId(7), keys, reported_at: 5 });
}
