//! The result message of a command.

use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{IngressCommand, IngressState};
use peat_gateway_state::{Outcome, codec};
use serde_json::{Value, json};

use crate::ingress::command::ignored_fields;
use crate::ingress::subject::Address;

/// Returns the result of a command that has taken effect or failed permanently.
pub(super) fn of(org: &OrgId, command: &IngressCommand) -> Value {
    let IngressCommand { id, message, state, attempts, failure, .. } = command;
    let address = Address::of(&message.subject);
    let mut result = json!({
        "id": id,
        "org_id": org.as_str(),
        "command": address.label(),
        "subject": message.subject,
        "message_id": message.message_id,
        "stream_sequence": message.position.sequence,
        "ignored_fields": ignored_fields(address.kind(), &message.payload),
        "status": status(command),
    });
    if let IngressState::Applied { index, outcome } = state {
        result["attempts"] = attempts.saturating_add(1).into();
        result["index"] = (*index).into();
        result["result"] = codec::decode_exact(outcome).map_or(Value::Null, summary);
    } else {
        result["attempts"] = (*attempts).into();
        result["error"] =
            json!(failure.as_ref().map(|last| json!({"code": last.code, "detail": last.detail})));
    }
    result
}

/// Returns a finished command's status, for its result and the metrics.
pub(super) fn status(command: &IngressCommand) -> &'static str {
    if matches!(command.state, IngressState::Applied { .. }) { "done" } else { "failed" }
}

/// Lists fields explicitly, because results are read by whoever NATS allows, not by holders of a role.
fn summary(outcome: Outcome) -> Value {
    match outcome {
        Outcome::Formation(formation) => json!({
            "app_id": formation.app_id.as_str(),
            "mesh_id": formation.mesh_id,
            "enrollment_policy": format!("{:?}", formation.enrollment_policy),
            "status": format!("{:?}", formation.status).to_lowercase(),
        }),
        Outcome::EnrollmentRequest(request) => json!({
            "node_id": request.node_id.as_str(),
            "status": if request.denied.is_some() { "denied" } else { "pending" },
        }),
        Outcome::Revoked { certificate: Some(certificate), .. } => json!({
            "node_id": certificate.node_id.as_str(),
            "public_key": certificate.subject.to_string(),
            "serial": certificate.serial,
        }),
        Outcome::Refreshed(providers) => json!({ "providers": providers }),
        _ => json!({}),
    }
}
