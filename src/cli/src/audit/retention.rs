//! `audit retention`: how long a chain's entries are kept.

use peat_gateway_api_types::AuditRetentionBody;
use peat_gateway_client::requests;
use serde_json::json;

use crate::output::Format;
use crate::{Context, Failure, confirm, durations, output};

/// Shows a chain's retention, after setting it to `max_age` if that is given.
///
/// # Errors
/// The operator declined, or the gateway rejects a request or is unreachable.
pub(super) async fn run(
    context: &Context,
    org: Option<&str>,
    max_age: Option<Option<u64>>,
    is_confirmed: bool,
) -> Result<(), Failure> {
    let mut view = context
        .client
        .call(org.map_or_else(requests::get_cluster_audit_retention, requests::get_audit_retention))
        .await?;
    if let Some(max_age_ms) = max_age {
        if let Some(age_ms) =
            max_age_ms.filter(|age_ms| view.max_age_ms.is_none_or(|stored| *age_ms < stored))
        {
            let age = durations::spell_out(age_ms);
            eprintln!(
                "This permanently removes the audit entries that are older than {age}. `audit export` saves them first."
            );
            confirm::require(is_confirmed)?;
        }
        let mut body = AuditRetentionBody::default();
        body.max_age_ms = max_age_ms;
        let request = match org {
            Some(org) => requests::set_audit_retention(org, &body),
            None => requests::set_cluster_audit_retention(&body),
        };
        view = context.client.call(request).await?;
    }
    if context.format == Format::Json {
        return Ok(output::write(&output::json(&json!(view)))?);
    }
    let max_age = view.max_age_ms.map_or_else(|| "unlimited".to_owned(), durations::spell_out);
    let row = json!({"max_age": max_age, "removed_through": view.removed_through});
    context.print_record(&[("MAX AGE", "/max_age"), ("REMOVED THROUGH", "/removed_through")], &row)
}
