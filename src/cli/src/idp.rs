//! `idp`: manages the identity providers of the platform or of an organization.

use std::path::{Path, PathBuf};

use clap::builder::TypedValueParser;
use clap::{Args, Subcommand};
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::{
    CertificateSettings, Finding, OidcSettings, ProviderBody, ProviderCheckView, ProviderKind,
    ProviderView, SamlSettings, UsedFor,
};
use peat_gateway_client::{Response, requests};
use peat_gateway_config::{Environment, Process, path_argument};
use serde_json::Value;

use super::fields::{columns, field};
use super::input::{from_secret_json, one_of};
use super::output::{self, Column, Format};
use super::{Connection, Exit, Failure};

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
    /// Add a provider. --issuer-url, --metadata-url, --metadata-file or --authorities-file determines its kind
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
    /// Manage the revocation lists of a client certificate provider
    #[command(subcommand)]
    Crl(super::idp_crl::Verb),
}

#[derive(Args, Debug)]
struct Named {
    /// Provider ID or display name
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
    /// Whom the provider authenticates; a new one defaults to people
    #[arg(long, value_delimiter = ',', value_parser = used_for())]
    used_for: Option<Vec<UsedFor>>,
    /// OpenID Connect: issuer URL
    #[arg(long, value_name = "URL", group = "kind")]
    issuer_url: Option<String>,
    /// OpenID Connect: the gateway's client ID
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// OpenID Connect: file with the client secret
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    client_secret_file: Option<PathBuf>,
    /// OpenID Connect: PEM file with a private key and optionally its certificate, to use private_key_jwt
    #[arg(long, value_name = "FILE", value_parser = path_argument(), conflicts_with = "client_secret_file")]
    client_key_file: Option<PathBuf>,
    /// OpenID Connect: claim that lists groups, such as realm_access.roles
    #[arg(long, value_name = "CLAIM")]
    groups_claim: Option<String>,
    /// OpenID Connect and SAML: PEM file with the CAs that sign the provider's TLS certificate
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    issuer_ca_file: Option<PathBuf>,
    /// SAML: URL of the provider's metadata, which is refetched to follow key rollovers
    #[arg(long, value_name = "URL", conflicts_with_all = ["issuer_url", "authorities_file"])]
    metadata_url: Option<String>,
    /// SAML: file with the provider's metadata
    #[arg(long, value_name = "FILE", value_parser = path_argument(), group = "kind")]
    metadata_file: Option<PathBuf>,
    /// Client certificates: PEM file with the issuing CAs
    #[arg(long, value_name = "FILE", value_parser = path_argument(), group = "kind")]
    authorities_file: Option<PathBuf>,
    /// Client certificates: PEM file with intermediate CAs and cross-certificates
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    intermediates_file: Option<PathBuf>,
    /// Client certificates: PEM file with the certificates of locally trusted OCSP responders
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    ocsp_responders_file: Option<PathBuf>,
    /// Any other setting, such as name_claim=upn or 'scopes=["email"]'; null resets it. Can be repeated
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = setting)]
    settings: Vec<(String, Value)>,
}

fn used_for() -> impl TypedValueParser<Value = UsedFor> {
    one_of([("people", UsedFor::People), ("devices", UsedFor::Devices)])
}

const COLUMNS: &[Column] = columns! { ProviderView:
    ("PROVIDER", provider),
    ("KIND", kind),
    ("NAME", display_name),
    ("ENABLED", enabled),
    ("USED FOR", used_for),
};
/// The settings of a provider's kind are flattened into its response.
const SETTINGS: &[Column] = columns! { OidcSettings: ("ISSUER", issuer_url) };
const URLS: &[Column] = columns! { ProviderView:
    ("SIGN-IN", urls.login),
    ("CALLBACK", urls.callback),
    ("LOGOUT", urls.backchannel_logout),
    ("METADATA", urls.metadata),
};

/// Runs the subcommand.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let org = context.optional_org(arguments.org).await?;
    let mut verb = arguments.verb;
    if let Verb::Update(Fields { id, .. })
    | Verb::Get(Named { id })
    | Verb::Check(Named { id })
    | Verb::Delete(Named { id }) = &mut verb
    {
        *id = context.provider_id(org.as_deref(), id).await?;
    }
    let request = match verb {
        Verb::Create(fields) => {
            let body = ProviderBody {
                kind: Some(fields.kind()),
                idp_id: Some(fields.id.clone()),
                ..fields.body()?
            };
            match org {
                Some(org) => requests::create_provider(org, &body),
                None => requests::create_provider_of_platform(&body),
            }
        }
        Verb::Update(fields) => match org {
            Some(org) => requests::update_provider(org, &fields.id, &fields.body()?),
            None => requests::update_provider_of_platform(&fields.id, &fields.body()?),
        },
        Verb::Get(Named { id }) => match org {
            Some(org) => requests::get_provider(org, id),
            None => requests::get_provider_of_platform(id),
        },
        Verb::Crl(verb) => return super::idp_crl::run(&context, org.as_deref(), verb).await,
        Verb::List => {
            let request =
                org.map_or_else(requests::list_providers_of_platform, requests::list_providers);
            return context.list(request, &[COLUMNS, SETTINGS].concat()).await;
        }
        Verb::Check(Named { id }) => {
            let request = match org {
                Some(org) => requests::check_provider(org, id),
                None => requests::check_provider_of_platform(id),
            };
            return report(context.format, &context.client.send(request).await?);
        }
        Verb::Delete(Named { id }) => {
            let request = match org {
                Some(org) => requests::delete_provider(org, id),
                None => requests::delete_provider_of_platform(id),
            };
            return context.execute(request).await;
        }
    };
    let provider = context.client.send(request).await?.into_json();
    let mut columns = [COLUMNS, SETTINGS, URLS].concat();
    columns.retain(|(_, pointer)| provider.pointer(pointer).is_some());
    context.print_record(&columns, &provider)
}

impl Fields {
    fn kind(&self) -> ProviderKind {
        match (&self.metadata_file, &self.authorities_file) {
            (Some(_), _) => ProviderKind::Saml,
            _ if self.metadata_url.is_some() => ProviderKind::Saml,
            (_, Some(_)) => ProviderKind::Certificate,
            _ => ProviderKind::Oidc,
        }
    }

    /// Returns the specified settings. `--set` takes precedence over the other options.
    fn body(&self) -> Result<ProviderBody, Failure> {
        let content = |file: &Option<PathBuf>| file.as_deref().map(read).transpose();
        let mut body: ProviderBody =
            from_secret_json("--set", self.settings.iter().cloned().collect())?;
        body.display_name = body.display_name.or_else(|| self.display_name.clone());
        body.enabled = body.enabled.or(self.enabled);
        body.used_for = body.used_for.or_else(|| self.used_for.clone());
        let client_secret = content(&self.client_secret_file)?.or(content(&self.client_key_file)?);
        let client_auth = self.client_key_file.as_ref().map(|_| "private_key_jwt".to_owned());
        body.client_secret = body.client_secret.or(client_secret);
        // An update sends any subset of a kind's settings, so the API has them in a map.
        for (name, value) in [
            (field!(OidcSettings: issuer_url).name(), self.issuer_url.clone()),
            (field!(OidcSettings: client_id).name(), self.client_id.clone()),
            (field!(OidcSettings: client_auth).name(), client_auth),
            (field!(OidcSettings: groups_claim).name(), self.groups_claim.clone()),
            (field!(OidcSettings: ca_pem).name(), content(&self.issuer_ca_file)?),
            (field!(SamlSettings: metadata_url).name(), self.metadata_url.clone()),
            (field!(SamlSettings: metadata_xml).name(), content(&self.metadata_file)?),
            (field!(CertificateSettings: authorities_pem).name(), content(&self.authorities_file)?),
            (
                field!(CertificateSettings: intermediates_pem).name(),
                content(&self.intermediates_file)?,
            ),
            (
                field!(CertificateSettings: ocsp_responders_pem).name(),
                content(&self.ocsp_responders_file)?,
            ),
        ] {
            if let Some(value) = value {
                body.settings.entry(name.to_owned()).or_insert_with(|| value.into());
            }
        }
        Ok(body)
    }
}

fn read(file: &Path) -> Result<String, Failure> {
    let unreadable =
        |error| Failure::new(Exit::Usage, format!("could not read {}: {error}", file.display()));
    Process.read_file(file).map_err(unreadable)
}

/// Parses `NAME=VALUE`. A value that is neither valid JSON nor a duration is treated as a string.
fn setting(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    let name = name.trim();
    let value = crate::durations::field_value(name, value).map_err(|why| why.to_string())?;
    Ok((name.to_owned(), value))
}

/// Prints each finding on its own line, because a table would truncate them.
fn report(format: Format, response: &Response<ProviderCheckView>) -> Result<(), Failure> {
    let check = response.decode()?;
    let line = |finding: &Finding| {
        let (verdict, text) = match finding.as_warning() {
            Some(text) => ("WARN ", text),
            None => (if finding.ok { "ok   " } else { "ERROR" }, finding.text.as_str()),
        };
        format!("{verdict}  {}\n", replace_invisible(text))
    };
    output::write(&match format {
        Format::Json => output::json(response.json()),
        Format::Table => check.findings.iter().map(line).collect::<String>(),
    })?;
    if check.ok {
        Ok(())
    } else {
        Err(Failure::new(Exit::Failed, "the provider can't be used as configured"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Command;
    use crate::tests::parse;

    #[test]
    fn set_overrides_other_options_and_keeps_nulls() {
        let line =
            "idp update p --client-id a --enabled true --set enabled=false --set name_claim=null";
        let Command::Idp(arguments) = parse(line) else { panic!("another command") };
        let Verb::Update(fields) = arguments.verb else { panic!("another subcommand") };
        let expected = json!({"client_id": "a", "enabled": false, "name_claim": null});
        assert_eq!(json!(fields.body().unwrap()), expected);
    }
}
