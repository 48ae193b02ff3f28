//! Conversions for audit chains.

use peat_gateway_api_types::audit::entry::actions;
use peat_gateway_api_types::{
    AuditActionView, AuditCountView, ChainStatusView, ForwardingAnswer, ForwardingView,
};
use peat_gateway_cdc::sinks::Settings;
use peat_gateway_control::audit::Chain;
use peat_gateway_control::audit::forwarding::ForwardingStatus;
use peat_gateway_control::audit::search::AuditCount;
use peat_gateway_state::audit::chain_name;
use peat_gateway_state::record::{AuditAction, Checkpoint, Forwarding};

/// Describes the result of counting the entries that match a search.
pub(crate) fn audit_count_view(AuditCount { matches, before }: AuditCount) -> AuditCountView {
    AuditCountView { count: matches, exact: before.is_none(), before }
}

/// Describes a chain with its newest checkpoint.
pub(crate) fn chain_status_view(chain: Chain, newest: Option<Checkpoint>) -> ChainStatusView {
    ChainStatusView {
        chain: chain_name(chain.org.as_ref()).to_owned(),
        first: chain.first,
        last: chain.head.number,
        head: chain.head.hash.to_string(),
        signed_through: newest.as_ref().map(|checkpoint| checkpoint.head.number),
        signed_at: newest.as_ref().map(|checkpoint| checkpoint.signed_at),
        public_key: newest.map(|checkpoint| checkpoint.public_key.to_string()),
        actions: actions()
            .map(|action| AuditActionView {
                action: action.word().to_owned(),
                number: action.code(),
            })
            .collect(),
        operations: operations().into_iter().map(str::to_owned).collect(),
    }
}

/// Returns the names of everything that an audit log can be searched for.
pub(crate) fn operations() -> Vec<&'static str> {
    let mut all: Vec<&str> = AuditAction::ALL.iter().map(|action| action.word()).collect();
    all.dedup();
    all
}

/// Describes a chain's forwarding, including a signing secret that was just generated.
pub(crate) fn forwarding_response(status: ForwardingStatus) -> ForwardingAnswer {
    ForwardingAnswer {
        forwarding: status.forwarding.map(|Forwarding { settings, revision, failure, .. }| {
            ForwardingView {
                sink_type: Settings::json_of(&settings.sink_type),
                checkpoints_only: settings.checkpoints_only,
                all_chains: settings.all_chains,
                forwarded_through: status.through,
                failure,
                revision,
            }
        }),
        signing_secret: status.signing_secret.map(|secret| secret.expose().to_owned()),
    }
}
