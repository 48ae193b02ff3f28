//! `idp`: manages the identity providers of the platform or of an organization.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use peat_gateway_api_types::invisible_chars::with_marks;
use peat_gateway_config::{Environment, Process, path_argument};
use reqwest::Method;
use serde_json::{Map, Value, json};

use super::output::{self, Column, Format};
use super::{Call, Connection, Exit, Failure};

/// Arguments of `idp`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization; defaults to the platform
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Add a provider. --issuer-url, --metadata-file or --authorities-file determines its kind
    Create(Fields),
    /// Update the specified settings of a provider
    Update(Fields),
    /// List providers
    List,
    /// Show a provider and the URLs to register with it
    Get(Named),
    /// Test a provider and report any problems
    Check(Named),
    /// Delete a provider and revoke its users' sessions
    Delete(Named),
}

#[derive(Args, Debug)]
struct Named {
    /// Provider ID
    id: String,
}

#[derive(Args, Debug)]
struct Fields {
    /// Provider ID
    id: String,
    /// Name shown on the sign-in page
    #[arg(long, value_name = "NAME")]
    display_name: Option<String>,
    /// Whether the provider is enabled
    #[arg(long, value_name = "BOOL")]
    enabled: Option<bool>,
    /// What the provider authenticates; defaults to both
    #[arg(long, value_delimiter = ',', value_parser = ["people", "devices"])]
    used_for: Option<Vec<String>>,
    /// OpenID Connect: issuer URL
    #[arg(long, value_name = "URL", group = "kind")]
    issuer_url: Option<String>,
    /// OpenID Connect: the gateway's client ID
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// OpenID Connect: file with the client secret
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    client_secret_file: Option<PathBuf>,
    /// OpenID Connect: claim that lists groups, such as realm_access.roles
    #[arg(long, value_name = "CLAIM")]
    groups_claim: Option<String>,
    /// OpenID Connect: PEM file with the CAs that sign the provider's TLS certificate
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    issuer_ca_file: Option<PathBuf>,
    /// SAML: file with the provider's metadata
    #[arg(long, value_name = "FILE", value_parser = path_argument(), group = "kind")]
    metadata_file: Option<PathBuf>,
    /// Client certificates: PEM file with the issuing CAs
    #[arg(long, value_name = "FILE", value_parser = path_argument(), group = "kind")]
    authorities_file: Option<PathBuf>,
    /// Any other setting, such as name_claim=upn or 'scopes=["email"]'; null resets it. Can be repeated
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = setting)]
    settings: Vec<(String, Value)>,
}

const COLUMNS: &[Column] = &[
    ("PROVIDER", "/provider"),
    ("KIND", "/kind"),
    ("NAME", "/display_name"),
    ("ENABLED", "/enabled"),
    ("USED FOR", "/used_for"),
    ("ISSUER", "/issuer_url"),
];
const URLS: &[Column] = &[
    ("SIGN-IN", "/urls/login"),
    ("CALLBACK", "/urls/callback"),
    ("LOGOUT", "/urls/backchannel_logout"),
    ("METADATA", "/urls/metadata"),
];

/// Runs the subcommand.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let base = match &arguments.org {
        Some(org) => vec!["orgs", org, "idps"],
        None => vec!["access", "idps"],
    };
    let call = |method, rest: &[&str]| Call::new(method, &[base.as_slice(), rest].concat());
    let call = match arguments.verb {
        Verb::Create(fields) => {
            let mut body = fields.body()?;
            body["kind"] = fields.kind().into();
            body["idp_id"] = fields.id.into();
            call(Method::POST, &[]).body(body)
        }
        Verb::Update(fields) => call(Method::PATCH, &[&fields.id]).body(fields.body()?),
        Verb::Get(Named { id }) => call(Method::GET, &[&id]),
        Verb::List => {
            let providers = session.client.list(call(Method::GET, &[])).await?;
            return Ok(output::write(&session.rows(COLUMNS, &providers))?);
        }
        Verb::Check(Named { id }) => {
            let checked = session.client.call(call(Method::POST, &[&id, "check"])).await?;
            return report(session.format, &checked.body);
        }
        Verb::Delete(Named { id }) => {
            session.client.call(call(Method::DELETE, &[&id])).await?;
            return Ok(());
        }
    };
    let provider = session.client.call(call).await?.body;
    let mut columns = [COLUMNS, URLS].concat();
    columns.retain(|(_, pointer)| provider.pointer(pointer).is_some());
    Ok(output::write(&session.record(&columns, &provider))?)
}

impl Fields {
    fn kind(&self) -> &'static str {
        match (&self.metadata_file, &self.authorities_file) {
            (Some(_), _) => "saml",
            (_, Some(_)) => "certificate",
            _ => "oidc",
        }
    }

    fn body(&self) -> Result<Value, Failure> {
        let content =
            |file: &Option<PathBuf>| file.as_deref().map(read).transpose().map(Value::from);
        let flags = [
            ("display_name", json!(self.display_name)),
            ("enabled", json!(self.enabled)),
            ("used_for", json!(self.used_for)),
            ("issuer_url", json!(self.issuer_url)),
            ("client_id", json!(self.client_id)),
            ("groups_claim", json!(self.groups_claim)),
            ("client_secret", content(&self.client_secret_file)?),
            ("ca_pem", content(&self.issuer_ca_file)?),
            ("metadata_xml", content(&self.metadata_file)?),
            ("authorities_pem", content(&self.authorities_file)?),
        ];
        let given = flags.into_iter().filter(|(_, value)| !value.is_null());
        let given = given.map(|(name, value)| (name.to_owned(), value));
        Ok(given.chain(self.settings.iter().cloned()).collect::<Map<_, _>>().into())
    }
}

fn read(file: &Path) -> Result<String, Failure> {
    let unreadable =
        |error| Failure::new(Exit::Usage, format!("could not read {}: {error}", file.display()));
    Process.read_file(file).map_err(unreadable)
}

/// Parses `NAME=VALUE`. A value that isn't valid JSON is treated as a string.
fn setting(text: &str) -> Result<(String, Value), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.trim().to_owned(), serde_json::from_str(value).unwrap_or_else(|_| value.into())))
}

/// Prints each finding on its own line, because a table would truncate them.
fn report(format: Format, checked: &Value) -> Result<(), Failure> {
    let line = |finding: &Value| {
        let verdict = if finding["ok"] == true { "ok   " } else { "ERROR" };
        format!("{verdict}  {}\n", with_marks(finding["text"].as_str().unwrap_or_default()))
    };
    output::write(&match format {
        Format::Json => output::json(checked),
        Format::Table => {
            checked["findings"].as_array().into_iter().flatten().map(line).collect::<String>()
        }
    })?;
    match checked["ok"] == true {
        true => Ok(()),
        false => Err(Failure::new(Exit::Failed, "the provider can't be used as configured")),
    }
}
