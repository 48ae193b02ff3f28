//! Parses a Redis sink's `url`, with the meaning that `redis-cli -u` gives it.
//!
//! ```text
//!   redis://[[user:]password@]host[:port][/database]
//!   redis+sentinel://[[user:]password@]host[:port],host[:port]/name[/database]
//! ```
//!
//! A general URL parser can't be used. It rejects lists of hosts, and `/`, `#` and `?` in a password.

use std::fmt;
use std::net::Ipv6Addr;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use crate::sinks::credentials::{SecretText, SinkCredentials};
use crate::sinks::{Invalid, server_url};

const SERVER_PORT: u16 = 6379;
const SENTINEL_PORT: u16 = 26379;
/// The host of a URL that has none.
const DEFAULT_HOST: &str = "127.0.0.1";
/// The characters that are percent-encoded in a stored user or a suggested name.
const DELIMITERS: &AsciiSet = &CONTROLS.add(b' ').add(b'/').add(b'?').add(b'#').add(b'@').add(b',');

/// A server's host and port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Endpoint {
    /// A name or an IP address, without brackets.
    pub(super) host: String,
    pub(super) port: u16,
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// The contents of a normalized `url`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) is_tls: bool,
    /// The servers or the sentinels. There is at least one.
    pub(super) endpoints: Vec<Endpoint>,
    /// The name under which the sentinels monitor the primary, if the endpoints are sentinels.
    pub(super) primary_name: Option<String>,
    pub(super) user: Option<String>,
    pub(super) database: u16,
    /// Whether the URL has a form that builds before cluster version 8 reject.
    pub(super) is_extended: bool,
}

impl Address {
    /// Parses a URL, or a comma-separated list of URLs. Errors never quote it, because it may contain a password.
    pub(super) fn parse(text: &str) -> Result<Self, Invalid> {
        server_url::check_length(text)?;
        let mut urls = split_list(text).into_iter().map(Self::parse_one);
        let mut address = urls.next().expect("a list has at least one item")?;
        for other in urls {
            let other = other?;
            if (other.is_tls, &other.primary_name) != (address.is_tls, &address.primary_name) {
                return Err(server_url::invalid("must not mix schemes or names of primaries"));
            }
            address.endpoints.extend(other.endpoints);
            address.is_extended |= other.is_extended;
            address.user = address.user.or(other.user);
        }
        Ok(address)
    }

    fn parse_one(text: &str) -> Result<Self, Invalid> {
        let Parts { scheme, login, rest } = Parts::split(text).ok_or_else(unknown_scheme)?;
        let Scheme { is_tls, is_sentinel } = classify(scheme).ok_or_else(unknown_scheme)?;
        if login.is_some_and(|login| login.contains(':')) {
            return Err(server_url::invalid("must not contain a password; use the credentials"));
        }
        if rest.contains(['?', '#']) {
            return Err(server_url::invalid(
                "takes no options after '?' or '#'; use rediss:// for TLS, and the credentials for a password or a CA",
            ));
        }
        let (hosts, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (primary_name, database) = match path.split_once('/').unwrap_or((path, "")) {
            _ if !is_sentinel => (None, path),
            ("", _) => {
                return Err(server_url::invalid(
                    "must end with the name that the sentinels monitor, as in redis+sentinel://host:26379/mymaster",
                ));
            }
            (name, database) => (Some(server_url::decoded(name)), database),
        };
        let database = match database.trim_matches('/') {
            "" => 0,
            number => number.parse().map_err(|_| {
                server_url::invalid("may contain only a database number after the host")
            })?,
        };
        if hosts.contains(',') && hosts.split(',').any(|host| host.trim().is_empty()) {
            return Err(server_url::invalid("has an empty item in its list of hosts"));
        }
        let port = if is_sentinel { SENTINEL_PORT } else { SERVER_PORT };
        let endpoints = hosts.split(',').map(|host| endpoint(host.trim(), port));
        Ok(Self {
            is_tls,
            endpoints: endpoints.collect::<Result<_, _>>()?,
            primary_name,
            user: login.filter(|user| !user.is_empty()).map(server_url::decoded),
            database,
            is_extended: !["redis", "rediss"].contains(&scheme.to_ascii_lowercase().as_str())
                || hosts.is_empty()
                || hosts.starts_with(':')
                || hosts.contains(',')
                || (path.ends_with('/') && database > 0),
        })
    }

    /// Returns the user from the credentials, falling back to the one in the URL.
    pub(super) fn user<'a>(&'a self, credentials: &'a SinkCredentials) -> Option<&'a str> {
        credentials.user.as_ref().map(SecretText::expose).or(self.user.as_deref())
    }

    /// Returns the URL that treats these endpoints as the sentinels of the named primary.
    pub(super) fn as_sentinel_url(&self, name: &str) -> String {
        let scheme = if self.is_tls { "rediss" } else { "redis" };
        let hosts: Vec<String> = self.endpoints.iter().map(Endpoint::to_string).collect();
        format!("{scheme}+sentinel://{}/{}", hosts.join(","), utf8_percent_encode(name, DELIMITERS))
    }
}

/// Returns the URL without its password, which is moved to the credentials unless they already have one.
///
/// A single word before the `@` is a password, as for `redis-cli`. If the credentials have another password, it is
/// the user, which is also how a user is stored.
pub(super) fn without_password(text: &str, credentials: &mut Option<SinkCredentials>) -> String {
    rewrite_logins(text, |login| {
        let given = credentials.as_ref().and_then(|credentials| credentials.password.as_ref());
        let is_user = given.is_some_and(|given| given.expose() != server_url::decoded(login));
        let (user, password) =
            login.split_once(':').unwrap_or(if is_user { (login, "") } else { ("", login) });
        if !password.is_empty() {
            let password = SecretText::new(server_url::decoded(password));
            credentials.get_or_insert_default().password.get_or_insert(password);
        }
        utf8_percent_encode(user, DELIMITERS).to_string()
    })
}

/// Rewrites `user@` as `user:@`, which [`without_password`] can't mistake for a password.
pub(super) fn mark_user(text: &str, user: &str) -> String {
    rewrite_logins(text, |login| {
        if !login.contains(':') && server_url::decoded(login) == user {
            format!("{login}:")
        } else {
            login.to_owned()
        }
    })
}

/// Replaces what precedes the `@` in each URL of a list.
fn rewrite_logins(text: &str, mut rewrite: impl FnMut(&str) -> String) -> String {
    let urls = split_list(text).into_iter().map(|url| {
        let Some(Parts { scheme, login, rest }) = Parts::split(url) else { return url.to_owned() };
        let scheme = scheme.to_ascii_lowercase();
        match login.map(&mut rewrite).filter(|login| !login.is_empty()) {
            Some(login) => format!("{scheme}://{login}@{rest}"),
            None => format!("{scheme}://{rest}"),
        }
    });
    urls.collect::<Vec<_>>().join(",")
}

/// One URL, split as `scheme://login@rest`.
struct Parts<'a> {
    scheme: &'a str,
    login: Option<&'a str>,
    rest: &'a str,
}

impl<'a> Parts<'a> {
    fn split(url: &'a str) -> Option<Self> {
        let (scheme, rest) = url.split_once("://")?;
        Some(match rest.rsplit_once('@') {
            Some((login, rest)) => Self { scheme, login: Some(login), rest },
            None => Self { scheme, login: None, rest },
        })
    }
}

/// Splits a list at the commas that precede a scheme. Other commas belong to a password or a list of hosts.
fn split_list(text: &str) -> Vec<&str> {
    let mut urls = Vec::new();
    let mut rest = text;
    let begins_url = |text: &str| {
        text.split_once("://").is_some_and(|(scheme, _)| classify(scheme.trim()).is_some())
    };
    while let Some((url, others)) = rest
        .match_indices(',')
        .filter_map(|(at, _)| Some((rest.get(..at)?, rest.get(at + 1..)?)))
        .find(|(_, others)| begins_url(others))
    {
        urls.push(url.trim());
        rest = others;
    }
    urls.push(rest.trim());
    urls
}

/// What a URL's scheme specifies.
struct Scheme {
    is_tls: bool,
    is_sentinel: bool,
}

/// Returns `None` if the scheme is unknown.
fn classify(scheme: &str) -> Option<Scheme> {
    let scheme = scheme.to_ascii_lowercase();
    let base = scheme.strip_suffix("+sentinel");
    match base.unwrap_or(&scheme) {
        "redis" | "valkey" => Some(Scheme { is_tls: false, is_sentinel: base.is_some() }),
        "rediss" | "valkeys" => Some(Scheme { is_tls: true, is_sentinel: base.is_some() }),
        _ => None,
    }
}

fn unknown_scheme() -> Invalid {
    server_url::invalid(
        "must begin with redis://, valkey:// or redis+sentinel://, or for TLS with rediss://, valkeys:// or rediss+sentinel://",
    )
}

fn endpoint(text: &str, default_port: u16) -> Result<Endpoint, Invalid> {
    let malformed = || {
        server_url::invalid(
            "must specify each server as host, host:port or [IPv6 address]:port, after any user:password@",
        )
    };
    let (host, port) = match text.strip_prefix('[') {
        Some(bracketed) => {
            let (host, port) = bracketed.split_once(']').ok_or_else(malformed)?;
            let host = host.parse::<Ipv6Addr>().map_err(|_| malformed())?.to_string();
            (host, port.strip_prefix(':').unwrap_or(port))
        }
        None => {
            let (host, port) = text.split_once(':').unwrap_or((text, ""));
            if !host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
                return Err(malformed());
            }
            (if host.is_empty() { DEFAULT_HOST } else { host }.to_ascii_lowercase(), port)
        }
    };
    let port =
        if port.is_empty() { default_port } else { port.parse().map_err(|_| malformed())? };
    Ok(Endpoint { host, port })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_found_where_redis_cli_finds_them() {
        for (given, stored, password) in [
            ("redis://pw@a", "redis://a", "pw"),
            ("REDIS://:p%40w@a:1/2", "redis://a:1/2", "p@w"),
            ("valkeys://app:p/#?,:@w@[::1]", "valkeys://app@[::1]", "p/#?,:@w"),
            ("redis://pw@a, redis://pw@b", "redis://a,redis://b", "pw"),
            ("redis+sentinel://app:pw@a,b:1/main/3", "redis+sentinel://app@a,b:1/main/3", "pw"),
        ] {
            let mut credentials = None;
            assert_eq!(without_password(given, &mut credentials), stored);
            assert_eq!(without_password(stored, &mut credentials), stored);
            assert_eq!(credentials.unwrap().password.unwrap().expose(), password);
            Address::parse(stored).unwrap();
        }
    }

    #[test]
    fn a_stored_user_is_not_mistaken_for_a_password() {
        let mut credentials = None;
        let url = without_password(&mark_user("redis://app@a/1", "app"), &mut credentials);
        assert_eq!((url.as_str(), credentials), ("redis://app@a/1", None));
    }

    #[test]
    fn hosts_and_ports_have_defaults() {
        for (url, endpoints, is_extended) in [
            ("redis://A/1", "a:6379", false),
            ("rediss://[::1]:7,rediss://b", "[::1]:7 b:6379", false),
            ("redis://:7", "127.0.0.1:7", true),
            ("redis+sentinel://a,b:7/main", "a:26379 b:7", true),
        ] {
            let address = Address::parse(url).unwrap();
            let found: Vec<String> = address.endpoints.iter().map(Endpoint::to_string).collect();
            assert_eq!((found.join(" ").as_str(), address.is_extended), (endpoints, is_extended));
        }
        for url in ["a:1", "redis+sentinel://a", "redis://a/x", "redis://a,", "redis://%2Frun"] {
            assert!(Address::parse(url).is_err(), "{url}");
        }
    }
}
