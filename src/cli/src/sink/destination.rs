//! The options that describe a sink, for `sink create` and `sink update`.

use std::path::{Path, PathBuf};

use clap::Args;
use peat_gateway_api_types::{
    Credentials, Filter, OrderView, PayloadView, SinkOptions, SinkSpec, SinkType, SinkView,
};
use peat_gateway_config::{Environment, path_argument};
use peat_gateway_host::saved_text::trim;
use serde_json::Value;
use zeroize::Zeroizing;

use super::redaction::FieldLists;
use super::settings::SinkSettings;
use crate::Failure;
use crate::credential_files::unusable;
use crate::fields::field;
use crate::input::{from_json, from_secret_json, json_problem, one_of, stored_setting, trimmed};

/// The first line of a NATS .creds file.
const CREDS_FILE: &str = "-----BEGIN NATS USER JWT-----";
/// The value that removes one of a filter's lists. It isn't the empty string, which an unset variable would give.
const ALL: &str = "*";

#[derive(Args, Debug)]
pub(crate) struct Destination {
    #[command(flatten)]
    settings: SinkSettings,
    /// Only events from these comma-separated formations, or '*' for all; can be repeated
    #[arg(long = "formation", value_name = "FORMATION", value_delimiter = ',')]
    formations: Vec<String>,
    /// Only documents in these comma-separated collections, or '*' for all; can be repeated
    #[arg(long = "collection", value_name = "NAME", value_delimiter = ',')]
    collections: Vec<String>,
    /// Only events of these comma-separated kinds (change, snapshot, tombstone), or '*' for all
    #[arg(long = "kind", value_name = "KIND", value_delimiter = ',')]
    kinds: Vec<String>,
    /// Only documents whose key has one of these comma-separated prefixes, or '*' for all
    #[arg(long = "key-prefix", value_name = "TEXT", value_delimiter = ',')]
    key_prefixes: Vec<String>,
    /// Whether a rejected event blocks later events for the same document (strict, the default) or not
    /// (relaxed)
    #[arg(long, value_parser = one_of([("strict", OrderView::Strict), ("relaxed", OrderView::Relaxed)]))]
    order: Option<OrderView>,
    /// Dead-letter an event after this many failed attempts; 0, the default, means after 16 if other events
    /// were delivered
    #[arg(long, value_name = "TRIES")]
    attempts_max: Option<u32>,
    /// Whether events contain the JSON inside peat-node's {"value": "…"} wrapper. Defaults to true for new sinks
    #[arg(long, value_name = "BOOL")]
    unwrap_value: Option<bool>,
    /// Whether events have `device_time_ms`, the time in their collection's time field. Defaults to true for new sinks
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    device_time: Option<bool>,
    /// What events contain: the whole document before and after (state, recommended), or what changed (patches,
    /// the default)
    #[arg(long, value_parser = one_of([("patches", PayloadView::Patches), ("state", PayloadView::State)]))]
    payload: Option<PayloadView>,
    #[command(flatten)]
    fields: FieldLists,
    /// Leave `before` out of events; requires --payload state
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    omit_before: Option<bool>,
    /// Wait for `sink repair` before repairing a destination that has lost data
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    confirm_repairs: Option<bool>,
    /// Also deliver an event when a device connects, disconnects or goes silent
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    presence: Option<bool>,
    /// Also keep the table `devices`, with each device's labels and state; requires a Postgres sink
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    devices: Option<bool>,
    /// Add `reason` to a deleted formation's tombstones; only a sink from before cluster version 9 needs this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    deletion_reasons: Option<bool>,
    /// Display name of the sink; '' removes it
    #[arg(long)]
    name: Option<String>,
    /// JSON file with the sink's credentials, or a NATS .creds file. Together with the next three options,
    /// replaces all stored credentials; without it, they keep the others
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    credentials_file: Option<PathBuf>,
    /// PEM file with the CA that signed the sink server's certificate
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    server_ca: Option<PathBuf>,
    /// PEM file with the client certificate that the gateway presents to the sink server
    #[arg(long, value_name = "FILE", value_parser = path_argument(), requires = "client_key")]
    client_certificate: Option<PathBuf>,
    /// PEM file with the private key for --client-certificate
    #[arg(long, value_name = "FILE", value_parser = path_argument(), requires = "client_certificate")]
    client_key: Option<PathBuf>,
}

impl Destination {
    /// Returns the request to create a sink or, given the `stored` one, to update it. The stored sink supplies the
    /// omitted parts of a setting that the API replaces as a whole.
    pub(crate) fn spec(
        self,
        stored: Option<&Value>,
        environment: &dyn Environment,
    ) -> Result<SinkSpec, Failure> {
        let mut spec = SinkSpec::default();
        spec.credentials = self.credentials(environment)?;
        let json = stored.unwrap_or(&Value::Null);
        spec.filter = self.filter(json)?;
        let old_options: SinkOptions = stored_setting(&json["options"])?.unwrap_or_default();
        let mut options = old_options.clone();
        let redacted = stored_setting(field!(SinkView: redact).json(json))?.unwrap_or_default();
        spec.redact = self.fields.apply(redacted, &mut options.keep_fields)?;
        if stored.is_none() || !self.settings.is_empty() {
            let stored = stored_setting::<SinkType>(field!(SinkView: sink_type).json(json))?;
            spec.sink_type = Some(self.settings.sink_type(stored, &mut options)?);
        }
        options.omit_before = self.omit_before.unwrap_or(options.omit_before);
        options.confirm_repairs = self.confirm_repairs.unwrap_or(options.confirm_repairs);
        options.presence = self.presence.unwrap_or(options.presence);
        options.devices = self.devices.unwrap_or(options.devices);
        options.deletion_reasons = self.deletion_reasons.unwrap_or(options.deletion_reasons);
        spec.options = Some(options).filter(|options| *options != old_options);
        spec.name = self.name;
        spec.order = self.order;
        spec.attempts_max = self.attempts_max;
        spec.unwrap_value = self.unwrap_value;
        spec.device_time = self.device_time;
        spec.payload = self.payload;
        Ok(spec)
    }

    /// Returns whether an option can cause events to be skipped or reordered.
    pub(crate) fn affects_delivery(&self) -> bool {
        self.has_filter() || self.order.is_some() || self.attempts_max.is_some()
    }

    fn has_filter(&self) -> bool {
        let lists = [&self.formations, &self.collections, &self.kinds, &self.key_prefixes];
        lists.iter().any(|list| !list.is_empty())
    }

    /// Returns the `stored` sink's filter with the lists that have a flag replaced, if any has one.
    fn filter(&self, stored: &Value) -> Result<Option<Filter>, Failure> {
        if !self.has_filter() {
            return Ok(None);
        }
        let old: Filter = stored_setting(&stored["filter"])?.unwrap_or_default();
        let given = |list: &[String]| match list {
            [] => None,
            [all] if trim(all) == ALL => Some(Vec::new()),
            _ => Some(trimmed(list)),
        };
        let kind = |kind: String| from_json("--kind", kind.to_lowercase().into());
        let kinds = given(&self.kinds).map(|kinds| kinds.into_iter().map(kind).collect());
        Ok(Some(Filter {
            app_ids: given(&self.formations).unwrap_or(old.app_ids),
            collections: given(&self.collections).unwrap_or(old.collections),
            kinds: kinds.transpose()?.unwrap_or(old.kinds),
            key_prefixes: given(&self.key_prefixes).unwrap_or(old.key_prefixes),
        }))
    }

    /// Whether the options state all credentials, as opposed to none or only certificates.
    pub(crate) fn has_all_credentials(&self) -> bool {
        self.credentials_file.is_some()
    }

    fn credentials(&self, environment: &dyn Environment) -> Result<Option<Credentials>, Failure> {
        let files =
            [&self.credentials_file, &self.server_ca, &self.client_certificate, &self.client_key];
        if files.into_iter().all(Option::is_none) {
            return Ok(None);
        }
        let read = |path: &Path| environment.read_file(path).map_err(|error| unusable(path, error));
        let mut credentials = match &self.credentials_file {
            Some(path) => parse_credentials(path, &Zeroizing::new(read(path)?))?,
            None => Credentials::default(),
        };
        for (field, path) in [
            (&mut credentials.ca, &self.server_ca),
            (&mut credentials.client_certificate, &self.client_certificate),
            (&mut credentials.client_key, &self.client_key),
        ] {
            if let Some(path) = path {
                *field = Some(read(path)?);
            }
        }
        Ok(Some(credentials))
    }
}

/// Parses the content of `--credentials-file`.
fn parse_credentials(path: &Path, text: &str) -> Result<Credentials, Failure> {
    if trim(text).starts_with(CREDS_FILE) {
        return Ok(Credentials { creds: Some(trim(text).to_owned()), ..Default::default() });
    }
    // Leading blank lines are kept, so that line numbers are right.
    let lines_before = text.lines().take_while(|line| trim(line).is_empty()).count();
    let text = Zeroizing::new("\n".repeat(lines_before) + trim(text));
    let object = serde_json::from_str(&text).map_err(|error| {
        unusable(path, format!("it is not a JSON object: {}", json_problem(&error)))
    })?;
    from_secret_json("--credentials-file", Value::Object(object))
}
