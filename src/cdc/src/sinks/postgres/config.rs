//! Validation of the settings of Postgres sinks.

use std::collections::BTreeSet;

pub(crate) use peat_gateway_api_types::PostgresSink;
use peat_gateway_host::loopback::is_loopback_host;
use peat_gateway_host::saved_text::trim;
use peat_gateway_state::record::SinkKind;
use peat_gateway_state::version_gates::DELIVERY_FROM;

use super::connection_string::ConnectionString;
use super::parameters::{Parameters, SslMode};
use crate::sinks::credentials::{SecretText, SinkCredentials};
use crate::sinks::{Invalid, Kind, NodeSettings, Server, fips, server_url};

/// Maximum length of a Postgres identifier, in bytes. The server silently truncates longer ones.
const NAME_BYTES_MAX: usize = 63;
/// The first cluster version in which connection strings mean what they mean to libpq.
const LIBPQ_FROM: u16 = 8;

/// Returns the database that a sink's connection string names. It defaults to the user's name.
pub(crate) fn database(sink: &PostgresSink) -> String {
    let Ok(string) = ConnectionString::parse(&sink.url) else { return String::new() };
    string.get("dbname").or_else(|| string.get("user")).unwrap_or_default().to_owned()
}

/// Whether a connection string has no `sslmode`, although it names a server on another machine.
pub(crate) fn lacks_ssl_mode(sink: &PostgresSink) -> bool {
    Parameters::parse(&sink.url).is_ok_and(|url| {
        url.ssl_mode().is_none() && url.hosts.iter().any(|host| !is_loopback_host(&host.target()))
    })
}

/// Returns the settings of a Postgres sink that an earlier release saved, if their URL has since changed its meaning.
/// The returned URL spells out the old meaning. For example, `sslmode=require` used to verify the server, so it
/// becomes `sslmode=verify-full`, and stays that way when a client reads the settings and saves them again.
pub(crate) fn upgraded(stored: &SinkKind) -> Option<PostgresSink> {
    let SinkKind::Described { kind, settings, version } = stored else { return None };
    if kind != "Postgres" || *version >= LIBPQ_FROM {
        return None;
    }
    let mut sink: PostgresSink = serde_json::from_str(settings).ok()?;
    if is_version_independent(&sink.url) {
        return None;
    }
    sink.url = ConnectionString::parse_as_released(&sink.url)?.to_url();
    Some(sink)
}

/// Whether releases before [`LIBPQ_FROM`] read the same parameters from a URL. Without `sslmode` they use plaintext,
/// which `prefer` permits.
fn is_version_independent(url: &str) -> bool {
    let released = ConnectionString::parse_as_released(url);
    released.is_some() && released == ConnectionString::parse(url).ok()
}

/// Rejects `verify-ca` without a CA bundle. With the system's CAs, it would accept anyone's certificate.
pub(super) fn check_ca(
    parameters: &Parameters,
    credentials: &SinkCredentials,
) -> Result<(), Invalid> {
    match (parameters.ssl_mode(), &credentials.ca) {
        (Some(SslMode::VerifyCa), None) => Err(Invalid::of(
            "ca",
            "is required with sslmode=verify-ca (--server-ca FILE); to trust the system's CAs, use \
             sslmode=verify-full",
        )),
        _ => Ok(()),
    }
}

impl Kind for PostgresSink {
    fn version(&self) -> u16 {
        if is_version_independent(&self.url) { DELIVERY_FROM } else { LIBPQ_FROM }
    }

    fn normalize(&mut self, credentials: &mut Option<SinkCredentials>) {
        self.url = trim(&self.url).to_owned();
        // An invalid string is left for `check` to reject.
        if let Ok(parameters) = Parameters::parse(&self.url) {
            // Persist the TLS requirement, so that later credentials without certificates aren't sent in plaintext.
            let needs_mode = parameters.ssl_mode().is_none()
                && credentials.as_ref().is_some_and(SinkCredentials::has_certificates);
            let mut string = parameters.string;
            if needs_mode {
                string.set("sslmode", "verify-full".to_owned());
            }
            let password = string.remove("password");
            if needs_mode || password.is_some() {
                self.url = string.to_url();
            }
            if let Some(password) = password.filter(|text| !text.is_empty()).map(SecretText::new) {
                credentials.get_or_insert_default().password.get_or_insert(password);
            }
        }
        // Fold to lowercase, as Postgres does with unquoted identifiers.
        self.schema = trim(&self.schema).to_ascii_lowercase();
    }

    fn check(&self, _: &NodeSettings) -> Result<(), Invalid> {
        server_url::check_length(&self.url)?;
        if Parameters::parse(&self.url)?.string.get("password").is_some() {
            return Err(server_url::credentials_in_url());
        }
        let is_plain =
            self.schema.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_');
        if !is_plain
            || !(1..=NAME_BYTES_MAX).contains(&self.schema.len())
            || self.schema.starts_with("pg_")
        {
            let why = format!(
                "must be 1 to {NAME_BYTES_MAX} letters, digits and '_', and must not begin with pg_"
            );
            return Err(Invalid::of("schema", &why));
        }
        Ok(())
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        &["user", "password"]
    }

    fn accepts_certificates(&self) -> bool {
        Parameters::parse(&self.url).is_ok_and(|url| url.ssl_mode() != Some(SslMode::Disable))
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        let parameters = Parameters::parse(&self.url)?;
        fips::check_postgres(credentials, parameters.is_bound_to_verified_tls())?;
        if parameters.is("sslrootcert", "system") && credentials.ca.is_some() {
            return Err(Invalid::of(
                "ca",
                "is not used with sslrootcert=system; remove one of them",
            ));
        }
        check_ca(&parameters, credentials)?;
        parameters.user(credentials).map(drop)
    }

    fn servers(&self) -> BTreeSet<String> {
        let Ok(parameters) = Parameters::parse(&self.url) else { return [self.url.clone()].into() };
        // No mode is distinct from `prefer`, because it verifies the server if the credentials have certificates.
        let security = (
            parameters.ssl_mode(),
            parameters.is("sslrootcert", "system"),
            ["require", "disable"].map(|value| parameters.is("channel_binding", value)),
            parameters.is("ssl_min_protocol_version", "TLSv1.3"),
        );
        parameters.hosts.iter().map(|host| format!("{host} {security:?}").to_lowercase()).collect()
    }

    fn hosts(&self) -> Vec<Server> {
        let hosts = Parameters::parse(&self.url).map(|url| url.hosts).unwrap_or_default();
        hosts.iter().map(|host| (host.target(), host.port)).collect()
    }

    fn request(&self) -> String {
        format!("INSERT INTO {}.events", self.schema)
    }
}
