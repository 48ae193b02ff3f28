//! The gateway's address, the credentials and the output format of client commands.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use crate::console::credential_files::read_ca_bundle;
use crate::console::plain_http::check_transport;
use clap::Args;
use peat_gateway_client::{Builder, Client, Error, Request};
use peat_gateway_config::{Environment, Secret, path_argument, read_path};
use peat_gateway_host::saved_text::{trim, unquoted};
use peat_gateway_net::trust;
use serde_json::Value;
use zeroize::Zeroizing;

use super::Failure;
use super::connection_text::{parse_token, split_urls};
use super::fields::items;
use super::output::{self, Column, Format};
use super::saved_contexts::{Contexts, SavedContext};
use super::stored_sessions::StoredSessions;

/// The heading of these options in `--help`.
const HEADING: &str = "Global options";

/// Options shared by all client commands.
#[derive(Args, Clone, Debug)]
pub struct Connection {
    /// Saved context that supplies the omitted options [PEAT_CONTEXT; default: the current context]
    #[arg(long, global = true, help_heading = HEADING, value_name = "NAME")]
    context: Option<String>,
    /// Comma-separated node URLs, tried in order [PEAT_URL; default: the context's, the local node
    /// described by PEAT_GATEWAY_BIND and PEAT_TLS_CERT, or http://127.0.0.1:8080]
    #[arg(long, global = true, help_heading = HEADING, value_delimiter = ',', value_name = "URL")]
    pub(crate) url: Vec<String>,
    /// Bearer token; visible to other users of this machine, so prefer --token-file or PEAT_ADMIN_TOKEN
    #[arg(long, global = true, help_heading = HEADING, conflicts_with = "token_file")]
    pub(crate) token: Option<String>,
    /// File that contains the bearer token [default: from PEAT_ADMIN_TOKEN_FILE]
    #[arg(long, global = true, help_heading = HEADING, value_name = "FILE", value_parser = path_argument())]
    pub(crate) token_file: Option<PathBuf>,
    /// PEM file with the only CAs trusted to sign the nodes' certificates [PEAT_CA; default: the system trust
    /// store]
    #[arg(long, global = true, help_heading = HEADING, value_name = "FILE", value_parser = path_argument())]
    pub(crate) ca: Option<PathBuf>,
    /// Reason for the change, recorded in its audit entry
    #[arg(long, global = true, help_heading = HEADING, value_name = "TEXT")]
    audit_reason: Option<String>,
    /// Number of times to retry a request, with backoff, while the cluster is unreachable or unavailable
    #[arg(long, global = true, help_heading = HEADING, value_name = "N", default_value_t = 0)]
    retries: usize,
    /// Output format
    #[arg(short, long, global = true, help_heading = HEADING, value_enum, default_value_t)]
    output: Format,
}

/// A node's default address.
const DEFAULT_BIND: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 8080);

/// A client and its output format.
pub struct Context {
    /// The API client.
    pub client: Client,
    /// The output format.
    pub format: Format,
    /// The organization of the saved context that applies.
    pub(crate) default_org: Option<String>,
    /// Whether the saved context has a token, which takes precedence over a stored session.
    pub(crate) has_saved_token: bool,
}

impl Connection {
    /// Returns the output format, for commands that don't contact a node.
    pub fn format(&self) -> Format {
        self.output
    }

    /// Builds the client from the flags, or else the variables, or else the saved context. No node is contacted yet.
    ///
    /// # Errors
    /// A URL, the context, the token file or the CA bundle is unusable.
    pub fn connect(self, environment: &dyn Environment) -> Result<Context, Error> {
        let variables = environment.variables();
        let variable =
            |name: &str| variables.get(name).map(|text| trim(text)).filter(|text| !text.is_empty());
        let named_file = |name: &str| {
            let file = variable(name).map(read_path).transpose();
            file.map_err(|why| Error::Usage(format!("the variable {name} is {why}")))
        };
        let given = if self.url.is_empty() {
            variable("PEAT_URL").map(split_urls)
        } else {
            Some(split_urls(&self.url.join(",")))
        };
        let bind = variable("PEAT_GATEWAY_BIND");
        let saved = match self.context.as_deref().or_else(|| variable("PEAT_CONTEXT")) {
            Some(name) => named_context(environment, name, given.as_deref())?,
            // Inside a node's container, the node's own variables specify how to reach it.
            None if given.is_none() && bind.or_else(|| variable("PEAT_TLS_CERT")).is_some() => None,
            None => current_context(environment, given.as_deref())?,
        };
        let (urls, local_certificate) = match given.or_else(|| Some(saved.as_ref()?.urls.clone())) {
            Some(urls) => (urls, None),
            None => {
                let certificate = named_file("PEAT_TLS_CERT")?;
                (vec![local_url(bind, certificate.is_some())], certificate)
            }
        };
        let saved = saved.unwrap_or_default();
        let token = match (self.token, self.token_file, variable("PEAT_ADMIN_TOKEN")) {
            (Some(token), ..) => Some(parse_token(&token)?),
            (None, Some(file), _) => Some(read_token(environment, &file)?),
            (None, None, Some(token)) => Some(parse_token(token)?),
            (None, None, None) => {
                let file = named_file("PEAT_ADMIN_TOKEN_FILE")?;
                file.map(|file| read_token(environment, &file)).transpose()?
            }
        };
        let ca = match self.ca {
            Some(file) => Some(file),
            None => named_file("PEAT_CA")?.or(saved.ca),
        };
        let tls = match (ca, local_certificate) {
            (None, Some(file)) => trust::pinned(read_ca_bundle(&file)?),
            (ca, _) => trust::settings(ca.map(|file| read_ca_bundle(&file)).transpose()?),
        };
        let client = client_builder(&urls, tls)?
            .audit_reason(self.audit_reason)
            .retries(self.retries)
            .build()?;
        let has_saved_token = saved.token.is_some();
        let token = token
            .or_else(|| saved.token.as_deref().map(Secret::new))
            .or_else(|| StoredSessions::read(environment).token(client.urls()));
        if token.is_some() {
            check_transport(&client, environment)?;
        }
        let client = client.with_token(token.as_ref().map(Secret::expose));
        Ok(Context { client, format: self.output, default_org: saved.org, has_saved_token })
    }
}

/// Returns the context that the user named, unless other URLs are `given`: nothing in it is meant for them.
fn named_context(
    environment: &dyn Environment,
    name: &str,
    given: Option<&[String]>,
) -> Result<Option<SavedContext>, Error> {
    let context = Contexts::read(environment)?.get(name).map_err(Error::Usage)?.clone();
    if given.is_some_and(|urls| !context.covers(urls)) {
        eprintln!(
            "warning: ignoring the context {name:?}, because --url or PEAT_URL specifies another URL"
        );
        return Ok(None);
    }
    Ok(Some(context))
}

/// Returns the current context, unless other URLs are `given`.
fn current_context(
    environment: &dyn Environment,
    given: Option<&[String]>,
) -> Result<Option<SavedContext>, Error> {
    let all = match Contexts::read(environment) {
        // The command may have nothing to do with any context.
        Err(error) if given.is_some() => {
            eprintln!("warning: {error}");
            return Ok(None);
        }
        read => read?,
    };
    let current =
        all.current.as_deref().map(|name| all.get(name)).transpose().map_err(Error::Usage)?;
    Ok(current.filter(|context| given.is_none_or(|urls| context.covers(urls))).cloned())
}

/// Returns a builder with these TLS settings and the process's proxy settings.
pub(crate) fn client_builder(urls: &[String], tls: rustls::ClientConfig) -> Result<Builder, Error> {
    let http = peat_gateway_net::builder(None).map_err(|error| Error::Usage(error.to_string()))?;
    // A newer cluster uses this to send snapshots in a form that this build can verify.
    let http = http.user_agent(format!(
        "peat-gateway/{} peat-cluster-version/{}",
        env!("CARGO_PKG_VERSION"),
        peat_gateway_state::VERSION
    ));
    Ok(Client::builder(urls).http(http.tls_backend_preconfigured(tls)))
}

/// Returns the URL of the node on this machine that listens on `bind`.
pub(crate) fn local_url(bind: Option<&str>, uses_tls: bool) -> String {
    let address =
        bind.and_then(|bind| peat_gateway_config::addresses::bind_address(unquoted(bind)).ok());
    let mut address = address.unwrap_or(DEFAULT_BIND);
    if address.ip().is_unspecified() {
        // `[::]` accepts IPv4 too, and `::1` doesn't exist if IPv6 is disabled.
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    format!("{}://{address}", if uses_tls { "https" } else { "http" })
}

fn read_token(environment: &dyn Environment, file: &Path) -> Result<Secret, Error> {
    let text = environment
        .read_file(file)
        .map(Zeroizing::new)
        .map_err(|error| Error::Usage(format!("could not read {}: {error}", file.display())))?;
    parse_token(&text)
}

impl Context {
    /// Sends a request, and prints the response as one record.
    pub(crate) async fn show<T>(
        &self,
        request: Request<T>,
        columns: &[Column],
    ) -> Result<(), Failure> {
        self.print_record(columns, self.client.send(request).await?.json())
    }

    /// Fetches every page of a list, and prints the items as rows, sorted by name.
    pub(crate) async fn list<T>(
        &self,
        request: Request<Vec<T>>,
        columns: &[Column],
    ) -> Result<(), Failure> {
        let response = self.client.list(request).await?;
        self.print_rows(columns, &self.by_name(columns, items(response.json())))
    }

    /// Like [`Context::list`], for a list whose order has a meaning, such as time or rank.
    pub(crate) async fn list_in_order<T>(
        &self,
        request: Request<Vec<T>>,
        columns: &[Column],
    ) -> Result<(), Failure> {
        self.print_rows(columns, items(self.client.list(request).await?.json()))
    }

    /// Sends a request that has no response to print.
    pub(crate) async fn execute(&self, request: Request<()>) -> Result<(), Failure> {
        self.client.send(request).await?;
        Ok(())
    }

    /// Prints rows in the selected format.
    pub(crate) fn print_rows(&self, columns: &[Column], rows: &[Value]) -> Result<(), Failure> {
        Ok(output::write(&self.rows(columns, rows))?)
    }

    /// Prints one record in the selected format.
    pub(crate) fn print_record(&self, columns: &[Column], record: &Value) -> Result<(), Failure> {
        Ok(output::write(&self.record(columns, record))?)
    }

    /// Prints a list inside the record that was just printed, as a table below it. In JSON, the record already
    /// contains the list.
    pub(crate) fn print_details(&self, columns: &[Column], rows: &[Value]) -> Result<(), Failure> {
        if self.format == Format::Json || rows.is_empty() {
            return Ok(());
        }
        Ok(output::write(&format!("\n{}", output::table_in_full(columns, rows)))?)
    }

    /// Prints rows without truncating their text.
    pub(crate) fn print_rows_in_full(
        &self,
        columns: &[Column],
        rows: &[Value],
    ) -> Result<(), Failure> {
        match self.format {
            Format::Table => Ok(output::write(&output::table_in_full(columns, rows))?),
            _ => self.print_rows(columns, rows),
        }
    }

    /// Renders rows in the selected format.
    pub(crate) fn rows(&self, columns: &[Column], rows: &[Value]) -> String {
        output::rows(self.format, columns, rows)
    }

    /// Renders one record in the selected format.
    pub(crate) fn record(&self, columns: &[Column], record: &Value) -> String {
        output::record(self.format, columns, record)
    }
}
