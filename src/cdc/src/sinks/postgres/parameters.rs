//! The meaning of libpq's connection parameters.
//!
//! See <https://www.postgresql.org/docs/current/libpq-connect.html#LIBPQ-PARAMKEYWORDS>. Unlike libpq, the gateway
//! takes no defaults from its environment and opens no local file or socket, because a sink's owner must not
//! reach the node's.

use std::fmt;
use std::net::IpAddr;

use super::connection_string::ConnectionString;
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::{Invalid, server_url};

const DEFAULT_PORT: u16 = 5432;
const TLS_VERSIONS: &[&str] = &["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];
const PROTOCOL_VERSIONS: &[&str] = &["3.0", "3.2", "latest"];
/// Parameters of other drivers that hosting consoles put in URLs. Naming one in an error can't reveal a password.
const OTHER_DRIVERS: &[&str] = &[
    "connection_limit",
    "currentSchema",
    "pgbouncer",
    "pool_timeout",
    "schema",
    "search_path",
    "ssl",
    "sslaccept",
    "supa",
];

/// The values that a parameter accepts.
enum Rule {
    Text,
    Integer,
    OneOf(&'static [&'static str]),
    /// libpq accepts more than these values. The text is the remedy.
    Only(&'static [&'static str], &'static str),
}

/// Returns the rule for a parameter, or `None` if libpq doesn't know it.
fn rule(name: &str) -> Option<Rule> {
    Some(match name {
        "host" | "hostaddr" | "port" | "dbname" | "user" | "password" | "options" => Rule::Text,
        "application_name" | "fallback_application_name" => Rule::Text,
        // These have no effect: the sink sends UTF-8, and uses no TLS compression, GSSAPI or Unix socket.
        "client_encoding" | "sslcompression" | "requirepeer" => Rule::Text,
        "krbsrvname" | "gsslib" | "gssdelegation" => Rule::Text,
        "connect_timeout" | "tcp_user_timeout" | "sslsni" => Rule::Integer,
        "keepalives" | "keepalives_idle" | "keepalives_interval" | "keepalives_count" => {
            Rule::Integer
        }
        "sslmode" => {
            Rule::OneOf(&["disable", "allow", "prefer", "require", "verify-ca", "verify-full"])
        }
        "target_session_attrs" => {
            Rule::OneOf(&["any", "read-write", "read-only", "primary", "standby", "prefer-standby"])
        }
        "channel_binding" => Rule::OneOf(&["disable", "prefer", "require"]),
        "load_balance_hosts" => Rule::OneOf(&["disable", "random"]),
        "sslnegotiation" => Rule::OneOf(&["postgres", "direct"]),
        "ssl_min_protocol_version" => Rule::OneOf(TLS_VERSIONS),
        "ssl_max_protocol_version" => Rule::OneOf(&["TLSv1.2", "TLSv1.3"]),
        "min_protocol_version" => Rule::OneOf(&["3.0"]),
        "max_protocol_version" => Rule::OneOf(PROTOCOL_VERSIONS),
        "sslcertmode" => Rule::OneOf(&["disable", "allow"]),
        "gssencmode" => {
            Rule::Only(&["disable", "prefer"], "GSSAPI is not supported; use sslmode=verify-full")
        }
        "replication" => Rule::Only(&["0", "false", "off", "no"], "a sink writes with plain SQL"),
        "require_auth" => {
            Rule::Only(&[], "to insist on SCRAM authentication, use channel_binding=require")
        }
        "sslrootcert" => Rule::Only(
            &["system"],
            "the gateway reads no files for a sink; put the file's contents in the credential ca \
             (--server-ca FILE)",
        ),
        "sslcert" | "sslkey" => Rule::Only(
            &[],
            "the gateway reads no files for a sink; put the files' contents in the credentials \
             client_certificate and client_key (--client-certificate FILE --client-key FILE)",
        ),
        "sslpassword" => Rule::Only(
            &[],
            "decrypt the key with `openssl pkey`, and put it in the credential client_key \
             (--client-key FILE)",
        ),
        "passfile" | "service" | "servicefile" => Rule::Only(
            &[],
            "the gateway reads no files for a sink; put the host, user and password in the URL",
        ),
        "sslcrl" | "sslcrldir" | "sslkeylogfile" => {
            Rule::Only(&[], "the gateway opens no files for a sink")
        }
        "oauth_issuer"
        | "oauth_client_id"
        | "oauth_client_secret"
        | "oauth_scope"
        | "scram_client_key"
        | "scram_server_key" => {
            Rule::Only(&[], "authenticate with a password or a client certificate")
        }
        _ => return None,
    })
}

/// Whether a connection uses TLS, and how it verifies the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SslMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

/// One of the servers to try.
pub(super) struct Host {
    /// The name to resolve, and to expect in the server's certificate.
    pub(super) name: String,
    /// The address to use instead of resolving the name.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

impl Host {
    /// Returns the name or address that is connected to.
    pub(super) fn target(&self) -> String {
        self.address.map_or_else(|| self.name.clone(), |address| address.to_string())
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name.contains(':') {
            write!(f, "[{}]:{}", self.name, self.port)?
        } else {
            write!(f, "{}:{}", self.name, self.port)?
        }
        self.address.map_or(Ok(()), |address| write!(f, " ({address})"))
    }
}

/// A connection string whose parameters are all valid.
pub(super) struct Parameters {
    pub(super) string: ConnectionString,
    /// There is at least one.
    pub(super) hosts: Vec<Host>,
}

impl Parameters {
    /// Parses and validates a connection string.
    pub(super) fn parse(text: &str) -> Result<Self, Invalid> {
        let string = ConnectionString::parse(text)?;
        let hosts = hosts(&string)?;
        string.names().try_for_each(|name| check_parameter(&string, name))?;
        let parameters = Self { string, hosts };
        parameters.check_combinations()?;
        Ok(parameters)
    }

    /// Whether a parameter has this value.
    pub(super) fn is(&self, name: &str, value: &str) -> bool {
        self.string.get(name).is_some_and(|given| given.eq_ignore_ascii_case(value))
    }

    /// Returns an integer parameter. Like libpq, it treats negative values as 0.
    pub(super) fn integer(&self, name: &str) -> Option<u32> {
        let number: i32 = self.string.get(name)?.trim().parse().ok()?;
        Some(number.try_into().unwrap_or(0))
    }

    /// Returns the mode that the string specifies or implies.
    pub(super) fn ssl_mode(&self) -> Option<SslMode> {
        let modes = [
            ("disable", SslMode::Disable),
            ("allow", SslMode::Allow),
            ("prefer", SslMode::Prefer),
            ("require", SslMode::Require),
            ("verify-ca", SslMode::VerifyCa),
            ("verify-full", SslMode::VerifyFull),
        ];
        let given = modes.into_iter().find(|(name, _)| self.is("sslmode", name));
        let implied = self.is("sslrootcert", "system").then_some(SslMode::VerifyFull);
        given.map(|(_, mode)| mode).or(implied)
    }

    /// Whether the string demands a verified server, and authentication that is bound to its TLS connection.
    pub(super) fn is_bound_to_verified_tls(&self) -> bool {
        self.ssl_mode() == Some(SslMode::VerifyFull) && self.is("channel_binding", "require")
    }

    /// Returns the user to authenticate as. libpq's default, the name of the local account, doesn't apply.
    pub(super) fn user<'a>(&'a self, credentials: &'a SinkCredentials) -> Result<&'a str, Invalid> {
        let explicit = credentials.user.as_ref().map(|user| user.expose());
        explicit.or_else(|| self.string.get("user")).ok_or_else(|| {
            Invalid::of("user", "must be specified in the URL or in the credentials")
        })
    }

    fn check_combinations(&self) -> Result<(), Invalid> {
        let mode = self.ssl_mode();
        let conflict = if self.is("sslrootcert", "system") && mode != Some(SslMode::VerifyFull) {
            "must use sslmode=verify-full with sslrootcert=system, because anyone can get a \
             certificate from a public CA"
        } else if self.is("sslnegotiation", "direct") && mode < Some(SslMode::Require) {
            "must use sslmode=require, verify-ca or verify-full with sslnegotiation=direct"
        } else if self.is("ssl_min_protocol_version", "TLSv1.3")
            && self.is("ssl_max_protocol_version", "TLSv1.2")
        {
            "must not have ssl_min_protocol_version above ssl_max_protocol_version"
        } else {
            return Ok(());
        };
        Err(server_url::invalid(conflict))
    }
}

fn check_parameter(string: &ConnectionString, name: &str) -> Result<(), Invalid> {
    let Some(rule) = rule(name) else {
        // An unknown name may be the rest of a password that contains `&` or a space.
        let is_safe = OTHER_DRIVERS.contains(&name) || string.names().all(|n| n != "password");
        return Err(if is_safe && !name.contains('@') {
            server_url::invalid(&format!(
                "has the parameter {name:?}, which psql doesn't accept either; remove it"
            ))
        } else {
            server_url::malformed("has a parameter that psql doesn't accept either")
        });
    };
    let Some(value) = string.get(name) else { return Ok(()) };
    let is_among = |values: &[&str]| values.iter().any(|one| one.eq_ignore_ascii_case(value));
    let why = match rule {
        Rule::Integer if value.trim().parse::<i32>().is_err() => {
            format!("must have an integer as {name}")
        }
        Rule::OneOf(values) if !is_among(values) => {
            format!("must have one of these as {name}: {}", values.join(", "))
        }
        Rule::Only(values, remedy) if !is_among(values) => {
            format!("has an unsupported {name}; remove it: {remedy}")
        }
        _ => return Ok(()),
    };
    Err(server_url::invalid(&why))
}

/// Pairs up the lists in `host`, `hostaddr` and `port`.
fn hosts(string: &ConnectionString) -> Result<Vec<Host>, Invalid> {
    let list = |name| string.get(name).map_or_else(Vec::new, |list| list.split(',').collect());
    let names: Vec<&str> = list("host");
    let addresses = list("hostaddr");
    let ports = list("port");
    let count = names.len().max(addresses.len()).max(1);
    if ![0, count].contains(&names.len()) || ![0, count].contains(&addresses.len()) {
        return Err(server_url::invalid("must have one hostaddr for each host"));
    }
    if ![0, 1, count].contains(&ports.len()) {
        return Err(server_url::invalid("must have one port, or one for each host"));
    }
    let host = |index: usize| {
        let name = names.get(index);
        let address = addresses.get(index);
        let port = ports.get(index).or_else(|| ports.first());
        let [name, address, port] = [name, address, port].map(|part| part.map_or("", |p| p.trim()));
        host(name, address, port)
    };
    (0..count).map(host).collect()
}

fn host(name: &str, address: &str, port: &str) -> Result<Host, Invalid> {
    let name = if name.is_empty() { address } else { name };
    if name.is_empty() || name.starts_with(['/', '@']) {
        return Err(server_url::invalid(
            "must specify a host name or IP address, such as host=localhost; sinks can't use Unix sockets",
        ));
    }
    let is_name = name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._".contains(&b));
    if !is_name && name.parse::<IpAddr>().is_err() {
        return Err(server_url::malformed("has an invalid host"));
    }
    let address = (!address.is_empty()).then(|| address.parse()).transpose();
    let address = address.map_err(|_| server_url::invalid("must have IP addresses as hostaddr"))?;
    let port = if port.is_empty() { Some(DEFAULT_PORT) } else { port.parse().ok() };
    let port = port.filter(|port| *port != 0);
    let port = port.ok_or_else(|| server_url::malformed("has an invalid port number"))?;
    Ok(Host { name: name.to_owned(), address, port })
}
