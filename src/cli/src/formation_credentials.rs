//! `formation gateway` and `formation credentials`: print what a device needs to join a mesh.

use peat_gateway_api_types::CredentialsView;
use peat_gateway_client::requests;
use serde_json::json;

use super::fields::field;
use super::output::Format;
use super::{Context, Failure, output, peat_node};

/// Prints the gateway's endpoint ID.
pub(super) async fn gateway_id(context: &Context, org: &str, app: &str) -> Result<(), Failure> {
    let id = context.client.call(requests::get_gateway_identity(org, app)).await?.gateway_id;
    let text = match context.format {
        Format::Table => format!("{id}\n"),
        Format::Json => output::json(&json!({"gateway_id": id})),
    };
    Ok(output::write(&text)?)
}

/// Prints the secret credentials, as they are or as settings for peat-node.
pub(super) async fn credentials(
    context: &Context,
    org: &str,
    app: &str,
    settings: &peat_node::Settings,
) -> Result<(), Failure> {
    let body = context.client.send(requests::get_mesh_credentials(org, app)).await?.into_json();
    if let Some(format) = settings.peat_node {
        return Ok(output::write(&settings.render(format, &body)?)?);
    }
    let text = match (context.format, field!(CredentialsView: credentials).decode(&body)) {
        (Format::Table, Some(credentials)) => format!("{credentials}\n"),
        _ => output::json(&body),
    };
    Ok(output::write(&text)?)
}
