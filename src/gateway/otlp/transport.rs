//! The collector's address, headers and TLS settings, for gRPC or HTTP.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_crypto::tls;
use peat_gateway_host::causes::chain;
use peat_gateway_host::environment::Environment;
use peat_gateway_host::pem;
use peat_gateway_net::proxy::ProxyError;
use peat_gateway_net::trust;
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use rustls::pki_types::CertificateDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use thiserror::Error;
use tonic::transport::{ClientTlsConfig, Endpoint, Identity};
use zeroize::Zeroizing;

use super::variables::{DURATION_MS_MAX, Variable, Variables, choice, number, pairs};

/// How to reach the collector. Building one opens no connection.
pub(super) struct Transport {
    pub url: Url,
    pub headers: HeaderMap,
    /// Timeout for one batch, including its retries.
    pub timeout: Duration,
    pub client: Client,
}

pub(super) enum Client {
    Grpc(Box<Endpoint>),
    Http(reqwest::Client),
}

/// Why the client can't be built.
#[derive(Debug, Error)]
enum ClientError {
    #[error(transparent)]
    Grpc(#[from] tonic::transport::Error),
    #[error(transparent)]
    Proxy(#[from] ProxyError),
    #[error(transparent)]
    Http(#[from] reqwest::Error),
}

/// The CAs to trust instead of the system's, and the certificate to present.
struct Tls {
    ca_bundle: Option<Vec<CertificateDer<'static>>>,
    /// The same certificate and key, in the forms that rustls and tonic take.
    identity: Option<(CertifiedKey, Identity)>,
}

impl Transport {
    /// Returns `None` only after recording a problem.
    pub(super) fn read(
        variables: &mut Variables<'_>,
        environment: &dyn Environment,
    ) -> Option<Self> {
        let protocol = choice(variables.exporters("PROTOCOL"), &["http/protobuf", "grpc"]);
        let is_grpc = protocol == Some("grpc");
        let url = url(variables, is_grpc);
        let headers = headers(variables);
        let timeout_ms =
            number(variables.exporters("TIMEOUT"), 1..=DURATION_MS_MAX, "milliseconds");
        let timeout = Duration::from_millis(timeout_ms.unwrap_or(10_000).into());
        let tls = Tls::read(variables, environment);
        let url = url?;
        let client = if is_grpc { grpc_client(&url, tls) } else { http_client(tls) };
        let failed = |error: ClientError| {
            format!("could not set up the export of traces: {}", chain(&error))
        };
        let client = client.map_err(|error| variables.problems.push(failed(error))).ok()?;
        Some(Self { url, headers, timeout, client })
    }

    /// Returns the collector's address for logs, without the path and query, which may contain a key.
    pub(super) fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    pub(super) fn protocol(&self) -> &'static str {
        match self.client {
            Client::Grpc(_) => "grpc",
            Client::Http(_) => "http/protobuf",
        }
    }
}

/// Returns the URL that spans are sent to. Problems never quote it, because it may contain a password.
fn url(variables: &mut Variables<'_>, is_grpc: bool) -> Option<Url> {
    let port = if is_grpc { 4317 } else { 4318 };
    let default = format!("http://localhost:{port}");
    let endpoint = variables.exporter("ENDPOINT");
    let endpoint = endpoint.unwrap_or(Variable {
        name: "OTEL_EXPORTER_OTLP_ENDPOINT",
        value: &default,
        is_quoted: false,
    });
    let is_insecure = choice(variables.exporters("INSECURE"), &["true", "false"]);
    let scheme = match is_insecure {
        _ if !is_grpc || endpoint.value.contains("://") => "",
        Some("true") => "http://",
        _ => "https://",
    };
    let url = Url::parse(&format!("{scheme}{}", endpoint.value)).ok();
    let Some(mut url) = url.filter(|url| matches!(url.scheme(), "http" | "https")) else {
        let problem = format!("must be an http or https URL, such as http://collector:{port}");
        return variables.reject(endpoint, &problem);
    };
    if !url.username().is_empty() || url.password().is_some() {
        let problem = "must not contain credentials; set them in OTEL_EXPORTER_OTLP_HEADERS";
        return variables.reject(endpoint, problem);
    }
    if !is_grpc && endpoint.name == "OTEL_EXPORTER_OTLP_ENDPOINT" {
        url.set_path(&format!("{}/v1/traces", url.path().trim_end_matches('/')));
    }
    Some(url)
}

fn headers(variables: &mut Variables<'_>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    let Some(variable) = variables.exporter("HEADERS") else { return headers };
    if variable.is_quoted {
        let problem = "is enclosed in quotes, which might be part of a secret; remove them";
        return variables.reject(variable, problem).unwrap_or_default();
    }
    let entries = match pairs(variable) {
        Ok(entries) => entries,
        Err(problem) => return variables.reject(variable, &problem).unwrap_or_default(),
    };
    for (name, value) in entries {
        let name = name.parse::<HeaderName>().ok();
        let value = HeaderValue::try_from(value).ok();
        let Some((name, mut value)) = name.zip(value) else {
            let problem = "has an invalid header name or value; the form is name=value,name=value";
            return variables.reject(variable, problem).unwrap_or_default();
        };
        value.set_sensitive(true);
        headers.insert(name, value);
    }
    headers
}

impl Tls {
    fn read(variables: &mut Variables<'_>, environment: &dyn Environment) -> Self {
        let ca_bundle = variables.exporter("CERTIFICATE");
        let ca_bundle = ca_bundle
            .and_then(|path| pem_file(variables, environment, path, pem::parse_certificates));
        let identity = identity(variables, environment);
        Self { ca_bundle: ca_bundle.map(|(parsed, _)| parsed), identity }
    }
}

fn identity(
    variables: &mut Variables<'_>,
    environment: &dyn Environment,
) -> Option<(CertifiedKey, Identity)> {
    let paths = (variables.exporter("CLIENT_CERTIFICATE"), variables.exporter("CLIENT_KEY"));
    let (chain_path, key_path) = match paths {
        (None, None) => return None,
        (Some(chain), Some(key)) => (chain, key),
        (Some(chain), None) => {
            return variables.reject(chain, "requires OTEL_EXPORTER_OTLP_CLIENT_KEY");
        }
        (None, Some(key)) => {
            return variables.reject(key, "requires OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE");
        }
    };
    let certificates = pem_file(variables, environment, chain_path, pem::parse_certificates);
    let (key, key_text) = pem_file(variables, environment, key_path, pem::parse_private_key)?;
    let (certificates, chain_text) = certificates?;
    match CertifiedKey::from_der(certificates, key, &tls::provider()) {
        Ok(certified) => Some((certified, Identity::from_pem(&*chain_text, &*key_text))),
        Err(error) => {
            let problem = format!("must be the key of the first client certificate: {error}");
            variables.reject(key_path, &problem)
        }
    }
}

/// Returns the parsed contents and the text of the PEM file that a variable names.
fn pem_file<T>(
    variables: &mut Variables<'_>,
    environment: &dyn Environment,
    path: Variable<'_>,
    parse: fn(&[u8]) -> Result<T, pem::ParseError>,
) -> Option<(T, Zeroizing<String>)> {
    if path.value.contains("-----BEGIN") {
        return variables.reject(path, "must be the path of a PEM file, not its contents");
    }
    let text = environment.read_file(Path::new(path.value)).map(Zeroizing::new);
    let reason = match text.map(|text| (parse(text.as_bytes()), text)) {
        Ok((Ok(parsed), text)) => return Some((parsed, text)),
        Ok((Err(error), _)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    variables.reject(path, &format!("names {}, which can't be used: {reason}", path.value))
}

fn grpc_client(url: &Url, tls: Tls) -> Result<Client, ClientError> {
    let mut endpoint = Endpoint::from_shared(url.origin().ascii_serialization())?;
    if url.scheme() == "https" {
        let mut config = ClientTlsConfig::new();
        if let Some((_, identity)) = tls.identity {
            config = config.identity(identity);
        }
        endpoint = endpoint.tls_config_with_verifier(config, trust::verifier(tls.ca_bundle))?;
    }
    Ok(Client::Grpc(Box::new(endpoint)))
}

fn http_client(tls: Tls) -> Result<Client, ClientError> {
    let mut config = trust::settings(tls.ca_bundle);
    if let Some((certified, _)) = tls.identity {
        config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(certified));
    }
    let builder = peat_gateway_net::builder(None)?;
    // A redirect would send the headers to another server.
    let builder = builder.redirect(reqwest::redirect::Policy::none());
    Ok(Client::Http(builder.tls_backend_preconfigured(config).build()?))
}
