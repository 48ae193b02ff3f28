//! `formation settings`: shows and changes whatever fields [`FormationSettings`] has.

use clap::Args;
use peat_gateway_api_types::FormationSettings;
use peat_gateway_client::requests;
use peat_gateway_host::saved_text::trim;
use serde_json::{Map, Value, json};
use utoipa::PartialSchema as _;

use super::leading::FormationArgument;
use super::output::{self, Format};
use super::{Context, Failure, amount, durations, input};

pub(crate) type Arguments = FormationArgument<Changes>;

#[derive(Args, Debug)]
pub(crate) struct Changes {
    /// Settings to change; the others stay as they are, and an empty value restores the default
    #[arg(value_name = "NAME=VALUE")]
    changes: Vec<String>,
}

/// Changes the given settings, and prints all of them.
///
/// # Errors
/// A change is malformed, or the gateway rejects the request or is unreachable.
pub(crate) async fn run(context: &Context, org: &str, arguments: Arguments) -> Result<(), Failure> {
    let patch: Map<_, _> =
        arguments.operands.changes.iter().map(|one| change(one)).collect::<Result<_, _>>()?;
    let request = if patch.is_empty() {
        requests::get_formation_settings(org, arguments.id())
    } else {
        requests::update_formation_settings(org, arguments.id(), &FormationSettings::default())
            .body(&patch)
    };
    let settings = context.client.send(request).await?.into_json();
    if context.format == Format::Json {
        return Ok(output::write(&output::json(&settings))?);
    }
    let schema = json!(FormationSettings::schema());
    let row = |(name, value): (&String, &Value)| {
        let value = match (value, value.as_u64()) {
            (Value::Null, _) => json!("default"),
            (_, Some(ms)) if name.ends_with("_ms") => json!(amount::format_duration(ms)),
            (other, _) => other.clone(),
        };
        let meaning = schema["properties"][name]["description"].as_str().unwrap_or_default();
        json!({ "name": name, "value": value, "meaning": meaning.replace('\n', " ") })
    };
    let rows: Vec<Value> = settings.as_object().into_iter().flatten().map(row).collect();
    context.print_rows(&[("SETTING", "/name"), ("VALUE", "/value"), ("MEANING", "/meaning")], &rows)
}

fn change(text: &str) -> Result<(String, Value), Failure> {
    let (name, value) = text
        .split_once('=')
        .ok_or_else(|| input::invalid(format!("expected NAME=VALUE, not {text:?}")))?;
    let name = trim(name).to_lowercase().replace('-', "_");
    let invalid = |why| input::invalid(format!("invalid value for {name}: {why}"));
    let value = match trim(value) {
        "" => Value::Null,
        value => durations::field_value(&name, value).map_err(invalid)?,
    };
    Ok((name, value))
}
