//! The three sources, in increasing order of precedence: file, environment, flags.

use std::path::Path;

use toml::Value as Toml;
use zeroize::Zeroizing;

use super::duration::{self, Unit};
use super::flags::Flags;
use super::raw::{RawConfig, RawValue};
use super::setting::{Kind, Setting};
use super::{SECTIONS, settings};

/// Variables used by the CLI and by `dev`, which are not node settings.
pub(super) const OTHER_VARIABLES: &[&str] = &[
    "PEAT_CONFIG",
    "PEAT_URL",
    "PEAT_CA",
    "PEAT_CONTEXT",
    "PEAT_UI",
    peat_gateway_host::parent::DIE_WITH_PARENT,
];

/// The prefix of the variables that select the single-node gateway's store.
const SINGLE_NODE_STORAGE: &str = "PEAT_STORAGE_";

/// Reads the file, which has the lowest precedence. Problems include the key's path.
pub(super) fn read_file(given: &mut RawConfig, path: &Path, text: &str) {
    let table: toml::Table = match toml::from_str(text) {
        Ok(table) => table,
        Err(error) => {
            // `message` omits the file excerpt, which might contain a secret.
            let line = error.span().map_or(1, |span| {
                text.bytes().take(span.start).filter(|byte| *byte == b'\n').count() + 1
            });
            let problem = format!("{}, line {line}: {}", path.display(), error.message());
            given.problem(problem);
            return;
        }
    };
    for (section, value) in &table {
        match value {
            Toml::Table(fields) if SECTIONS.iter().any(|known| known.name == section) => {
                for (field, value) in fields {
                    read_key(given, path, &format!("{section}.{field}"), value);
                }
            }
            _ => given.problem(format!("{}: unknown key {section}", path.display())),
        }
    }
    for setting in settings().filter(|setting| setting.kind == Kind::Secret) {
        let Some((section, field)) = setting.key.split_once('.') else { continue };
        let fields = table.get(section).and_then(Toml::as_table);
        if fields.is_some_and(|fields| {
            fields.contains_key(field) && fields.contains_key(&format!("{field}_file"))
        }) {
            given.problem(format!(
                "{}: {1} and {1}_file are both set",
                path.display(),
                setting.key
            ));
        }
    }
}

fn read_key(given: &mut RawConfig, path: &Path, key: &str, value: &Toml) {
    let origin = format!("{} in {}", key, path.display());
    if let Some(setting) = settings().find(|setting| setting.key == key) {
        match as_text(setting, value) {
            Ok(text) => given.put(setting.key, RawValue::Text(text.into()), origin),
            Err(expected) => {
                given.problem(format!("{key} in {}: expected {expected}", path.display()));
            }
        }
        return;
    }
    let secret = key.strip_suffix("_file").and_then(|key| {
        settings().find(|setting| setting.key == key && setting.kind == Kind::Secret)
    });
    match (secret, value) {
        (Some(setting), Toml::String(file)) => {
            given.put(setting.key, RawValue::File(file.clone()), origin);
        }
        (Some(_), _) => {
            given.problem(format!("{key} in {}: expected a string", path.display()));
        }
        (None, _) => given.problem(format!("{}: unknown key {key}", path.display())),
    }
}

fn as_text(setting: &Setting, value: &Toml) -> Result<String, &'static str> {
    let is_duration = Unit::of_name(setting.key).is_some();
    match (setting.kind, value) {
        (Kind::Text | Kind::Secret, Toml::String(text)) => Ok(text.clone()),
        (Kind::Number, Toml::Integer(number)) => Ok(number.to_string()),
        (Kind::Number, Toml::String(text))
            if is_duration && duration::bare_number(text).is_none() =>
        {
            Ok(text.clone())
        }
        (Kind::Boolean, Toml::Boolean(boolean)) => Ok(boolean.to_string()),
        (Kind::List, Toml::Array(items)) => {
            let texts: Option<Vec<&str>> = items.iter().map(Toml::as_str).collect();
            texts.map(|texts| texts.join(",")).ok_or("an array of strings")
        }
        (Kind::Text | Kind::Secret, _) => Err("a string"),
        (Kind::Number, _) if is_duration => Err("an integer, or a duration such as \"30s\""),
        (Kind::Number, _) => Err("an integer"),
        (Kind::Boolean, _) => Err("true or false"),
        (Kind::List, _) => Err("an array of strings"),
    }
}

/// A setting that is deliberately named like a service link. Releases without the setting therefore ignore it,
/// and the chart can set it for any image.
const MESH_SERVICE_PORTS: &str = "PEAT_MESH_SERVICE_PORTS";

/// Reads `PEAT_*` variables. An unknown name is reported, so that a typo doesn't go unnoticed.
pub(super) fn read_variables<'v>(
    given: &mut RawConfig,
    variables: impl Iterator<Item = (&'v String, &'v String)> + Clone,
) {
    let has = |name: &str| variables.clone().any(|(other, _)| other == name);
    for (name, value) in variables.clone() {
        let capitals = name.to_ascii_uppercase();
        if *name != capitals && settings().any(|setting| setting.environment == capitals) {
            given.problem(format!("environment variable {name} must be uppercase: {capitals}"));
        }
        if !name.starts_with("PEAT_")
            || OTHER_VARIABLES.contains(&name.as_str())
            || (is_service_link(name, value) && name != MESH_SERVICE_PORTS)
        {
            continue;
        }
        let origin = format!("environment variable {name}");
        if let Some(setting) = settings().find(|setting| setting.environment == name) {
            let text = Zeroizing::new(value.clone());
            given.put(setting.key, RawValue::Text(text), origin);
        } else if let Some(setting) = secret_of_file_variable(name) {
            if has(setting.environment) {
                given.problem(format!("{} and {name} are both set", setting.environment));
            }
            given.put(setting.key, RawValue::File(value.clone()), origin);
        } else if name.starts_with(SINGLE_NODE_STORAGE) {
            given.problem(format!(
                "{name} is a setting of the single-node gateway, whose store this gateway doesn't run on; unset it, \
                 and copy the data with `peat-gateway import` (see docs/operations/migrate.md)"
            ));
        } else {
            given.problem(format!("unknown environment variable {name}"));
        }
    }
}

fn secret_of_file_variable(name: &str) -> Option<&'static Setting> {
    let stem = name.strip_suffix("_FILE")?;
    settings().find(|setting| setting.environment == stem && setting.kind == Kind::Secret)
}

/// Returns whether Kubernetes sets this variable for a Service named `peat-…` in the namespace.
fn is_service_link(name: &str, value: &str) -> bool {
    let transport = value.starts_with("tcp://") || value.starts_with("udp://");
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || (name.ends_with("_PORT") && transport)
        || name.split("_PORT_").nth(1).is_some_and(|rest| {
            rest.starts_with(|c: char| c.is_ascii_digit())
                && (rest.contains("_TCP") || rest.contains("_UDP"))
        })
}

/// Reads the flags, which have the highest precedence.
pub(super) fn read_flags(given: &mut RawConfig, flags: &Flags) {
    for setting in settings() {
        let Some(text) = flags.values.get(setting.key) else { continue };
        if setting.kind == Kind::Secret {
            let origin = format!("--{}", setting.file_flag);
            given.put(setting.key, RawValue::File(text.clone()), origin);
        } else {
            let origin = format!("--{}", setting.flag);
            given.put(setting.key, RawValue::Text(text.clone().into()), origin);
        }
    }
}
