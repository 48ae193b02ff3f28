//! Prints the settings that a formation or a sink has beside its own fields, for `get`.

use reqwest::Method;
use serde_json::{Value, json};

use super::setting::Setting;
use super::settings::{DECLARATIONS, Owner, Secrets};
use crate::output::Format;
use crate::{Context, Failure};

/// Prints the settings of a formation that differ from their defaults.
pub(crate) async fn formation_settings(
    context: &Context,
    org: &str,
    app: &str,
) -> Result<(), Failure> {
    print(context, org, Owner::Formation, app).await
}

/// Prints the settings of a sink that differ from their defaults.
pub(crate) async fn sink_settings(context: &Context, org: &str, sink: &str) -> Result<(), Failure> {
    print(context, org, Owner::Sink, sink).await
}

async fn print(context: &Context, org: &str, owner: Owner, id: &str) -> Result<(), Failure> {
    if context.format == Format::Json {
        return Ok(());
    }
    let mut rows = Vec::new();
    // Whether a secret is set needs more than the permission to read its owner.
    for declaration in
        DECLARATIONS.iter().filter(|one| one.owner == owner && one.secrets == Secrets::None)
    {
        let response =
            context.client.send(declaration.request(Method::GET, Some(org), Some(id))).await?;
        for setting in Setting::all_stored(declaration, Some(org), Some(id), response.json()) {
            let row = |name: &str, value: &Value| json!({ "name": format!("{}.{name}", declaration.key), "value": value });
            rows.extend(setting.changed_values().iter().map(|(name, value)| row(name, value)));
        }
    }
    context.print_details(&[("SETTING", "/name"), ("VALUE", "/value")], &rows)
}
