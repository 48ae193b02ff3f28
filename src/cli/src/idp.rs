//! `idp`: the identity providers of the platform or of an organisation.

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
    /// The organisation; without it, the platform
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Add a provider. --issuer-url, --metadata-file or --authorities-file decides its kind
    Create(Fields),
    /// Change the given settings of a provider
    Update(Fields),
    /// List the providers
    List,
    /// Show a provider, with the URLs to enter there
    Get(Named),
    /// Try a provider, and say what is wrong with it
    Check(Named),
    /// Delete a provider; its people lose their sessions
    Delete(Named),
}

#[derive(Args, Debug)]
struct Named {
    /// The provider's id
    id: String,
}

#[derive(Args, Debug)]
struct Fields {
    /// The provider's id
    id: String,
    /// What the sign-in page calls the provider
    #[arg(long, value_name = "NAME")]
    display_name: Option<String>,
    /// Whether the provider is believed
    #[arg(long, value_name = "BOOL")]
    enabled: Option<bool>,
    /// Whom the provider vouches for; both without it
    #[arg(long, value_delimiter = ',', value_parser = ["people", "devices"])]
    used_for: Option<Vec<String>>,
    /// OpenID Connect: the issuer
    #[arg(long, value_name = "URL", group = "kind")]
    issuer_url: Option<String>,
    /// OpenID Connect: the gateway's client id
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// OpenID Connect: file with the client's secret
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    client_secret_file: Option<PathBuf>,
    /// OpenID Connect: the claim that lists groups, as realm_access.roles
    #[arg(long, value_name = "CLAIM")]
    groups_claim: Option<String>,
    /// OpenID Connect: PEM file of the authorities that sign the provider's TLS certificate
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    issuer_ca_file: Option<PathBuf>,
    /// SAML: file with the provider's metadata
    #[arg(long, value_name = "FILE", value_parser = path_argument(), group = "kind")]
    metadata_file: Option<PathBuf>,
    /// Client certificates: PEM file of the authorities that issue them
    #[arg(long, value_name = "FILE", value_parser = path_argument(), group = "kind")]
    authorities_file: Option<PathBuf>,
    /// Any other setting, as name_claim=upn or 'scopes=["email"]'; null resets one. May be given several times
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = setting)]
    settings: Vec<(String, Value)>,
}

const COLUMNS: &[Column] = &[
    ("PROVIDER", "/provider"),
    ("KIND", "/kind"),
    ("NAME", "/display_name"),
    ("ENABLED", "/enabled"),
    ("FOR", "/used_for"),
    ("ISSUER", "/issuer_url"),
];
const URLS: &[Column] = &[
    ("SIGN-IN", "/urls/login"),
    ("CALLBACK", "/urls/callback"),
    ("LOGOUT", "/urls/backchannel_logout"),
    ("METADATA", "/urls/metadata"),
];

/// Runs the verb.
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

/// Reads `NAME=VALUE`. A value that is no JSON is a text.
fn setting(text: &str) -> Result<(String, Value), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write it as NAME=VALUE")?;
    Ok((name.trim().to_owned(), serde_json::from_str(value).unwrap_or_else(|_| value.into())))
}

/// Prints findings as whole lines, because a table would cut the sentences.
fn report(format: Format, checked: &Value) -> Result<(), Failure> {
    let line = |finding: &Value| {
        let verdict = if finding["ok"] == true { "ok   " } else { "FAULT" };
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
        false => Err(Failure::new(Exit::Failed, "the provider can't be used as it is")),
    }
}
