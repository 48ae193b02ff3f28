//! The syntax of libpq connection strings: URLs, and `key=value` pairs.
//!
//! A mistyped password can end up in any part of the string, so errors never quote it.
//! See <https://www.postgresql.org/docs/current/libpq-connect.html#LIBPQ-CONNSTRING>.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::sinks::{Invalid, server_url};

const SCHEMES: [&str; 2] = ["postgres", "postgresql"];
/// The characters that are percent-encoded when a URL is written.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The decoded parameters of a connection string, in their original order. Lists of hosts and ports are
/// comma-separated. It doesn't implement `Debug`, because it may contain a password.
#[derive(PartialEq, Eq)]
pub(super) struct ConnectionString {
    scheme: &'static str,
    parameters: Vec<(String, String)>,
}

impl ConnectionString {
    /// Parses either syntax, without validating the parameters.
    pub(super) fn parse(text: &str) -> Result<Self, Invalid> {
        let url = SCHEMES.into_iter().find_map(|scheme| {
            let (given, rest) = text.split_once("://")?;
            given.eq_ignore_ascii_case(scheme).then_some((scheme, rest))
        });
        let scheme = url.map_or(SCHEMES[0], |(scheme, _)| scheme);
        let mut string = Self { scheme, parameters: Vec::new() };
        match url {
            Some((_, rest)) => string.read_url(rest)?,
            None => string.read_pairs(text)?,
        }
        if string.parameters.iter().any(|(_, value)| value.contains('\0')) {
            Err(server_url::invalid("must not contain the character U+0000"))
        } else {
            Ok(string)
        }
    }

    /// Returns what the text means to releases before cluster version 8, or `None` if they reject it. They know
    /// one host and `sslmode`, and fully verify the server in every mode that uses TLS.
    pub(super) fn parse_as_released(text: &str) -> Option<Self> {
        let url = server_url::parse_stored(text, &SCHEMES).ok()?;
        let scheme = SCHEMES.into_iter().find(|scheme| *scheme == url.scheme())?;
        let mut string = Self { scheme, parameters: Vec::new() };
        string.set_nonempty("user", server_url::decoded(url.username()));
        string.set_nonempty("host", server_url::host(&url).to_owned());
        string.set_nonempty("port", url.port().map(|port| port.to_string()).unwrap_or_default());
        let database = url.path().strip_prefix('/').unwrap_or_default();
        string.set_nonempty("dbname", server_url::decoded(database));
        for (name, value) in url.query_pairs() {
            let mode = match (name.as_ref(), value.to_lowercase().as_str()) {
                ("sslmode", "require" | "verify-ca" | "verify-full") => "verify-full",
                ("sslmode", "disable") => "disable",
                _ => return None,
            };
            string.set("sslmode", mode.to_owned());
        }
        Some(string)
    }

    /// Returns a parameter's value. An empty value selects the default, so it is returned as `None`.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let found = self.parameters.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    }

    /// Returns the names of all parameters.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.parameters.iter().map(|(name, _)| name.as_str())
    }

    /// Sets a parameter, replacing any earlier value.
    pub(super) fn set(&mut self, name: &str, value: String) {
        let (name, value) = match (name, value.as_str()) {
            // libpq accepts these two spellings, from JDBC and from its own past.
            ("ssl", "true") | ("requiressl", "1") => ("sslmode", "require".to_owned()),
            ("requiressl", _) => ("sslmode", "prefer".to_owned()),
            _ => (name, value),
        };
        self.remove(name);
        self.parameters.push((name.to_owned(), value));
    }

    /// Removes a parameter and returns its value, which may be empty.
    pub(super) fn remove(&mut self, name: &str) -> Option<String> {
        let index = self.parameters.iter().position(|(known, _)| known == name)?;
        Some(self.parameters.remove(index).1)
    }

    /// Returns a URL with the same meaning.
    pub(super) fn to_url(&self) -> String {
        let encoded = |text| utf8_percent_encode(text, ENCODED);
        let user = self.get("user").map(|user| format!("{}@", encoded(user))).unwrap_or_default();
        let servers = self.authority();
        let database = encoded(self.get("dbname").unwrap_or_default());
        let is_written = |name: &str| match name {
            "host" | "port" => servers.is_some(),
            _ => matches!(name, "user" | "dbname"),
        };
        let query = self.parameters.iter().filter(|(name, _)| !is_written(name));
        let query: Vec<_> =
            query.map(|(name, value)| format!("{}={}", encoded(name), encoded(value))).collect();
        let separator = if query.is_empty() { "" } else { "?" };
        let scheme = self.scheme;
        let servers = servers.unwrap_or_default();
        format!("{scheme}://{user}{servers}/{database}{separator}{}", query.join("&"))
    }

    /// Returns `host:port,…`, or `None` if the hosts and ports don't pair up.
    fn authority(&self) -> Option<String> {
        let hosts: Vec<_> = self.get("host")?.split(',').collect();
        let ports: Vec<_> = self.get("port").unwrap_or_default().split(',').collect();
        if ports.len() != 1 && ports.len() != hosts.len() {
            return None;
        }
        let servers = hosts.iter().zip(ports.iter().cycle()).map(|(host, port)| {
            let host = if host.contains(':') { format!("[{host}]") } else { (*host).to_owned() };
            if port.is_empty() { host } else { format!("{host}:{}", port.trim()) }
        });
        Some(servers.collect::<Vec<_>>().join(","))
    }

    fn set_nonempty(&mut self, name: &str, value: String) {
        if !value.is_empty() {
            self.set(name, value);
        }
    }

    /// Reads `[user[:password]@][host][:port][,…][/dbname][?name=value[&…]]`.
    fn read_url(&mut self, text: &str) -> Result<(), Invalid> {
        let (login, rest) = split_login(text);
        // An `@` in the query string of a URL without a path makes everything before it look like the user.
        if login.split_once('?').is_some_and(|(_, query)| query.contains("password=")) {
            return Err(server_url::malformed("has an '@' after the host"));
        }
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        self.set_nonempty("user", decoded(user)?);
        if login.contains(':') {
            self.set("password", decoded(password)?);
        }
        let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (servers, database) = location.split_once('/').unwrap_or((location, ""));
        // The rest of a password that contains `/` would otherwise be stored as the database's name.
        if database.contains('@') && (login.contains(':') || servers.contains(':')) {
            return Err(server_url::malformed("has an '@' after the host"));
        }
        let servers: Vec<_> = servers.split(',').map(split_port).collect::<Result<_, _>>()?;
        let (hosts, ports): (Vec<_>, Vec<_>) = servers.into_iter().unzip();
        self.set_nonempty("host", decoded(&hosts.join(","))?);
        self.set_nonempty("port", decoded(&ports.join(","))?);
        self.set_nonempty("dbname", decoded(database)?);
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair
                .split_once('=')
                .ok_or_else(|| server_url::malformed("has a parameter without '='"))?;
            self.set(&decoded(name)?, decoded(value)?);
        }
        Ok(())
    }

    /// Reads whitespace-separated `name = value` pairs.
    fn read_pairs(&mut self, text: &str) -> Result<(), Invalid> {
        let is_name = |name: &str| name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
        let mut rest = text.trim_ascii_start();
        while !rest.is_empty() {
            let pair = rest.split_once('=').map(|(name, value)| (name.trim_ascii_end(), value));
            let (name, value) = pair.filter(|(name, _)| is_name(name)).ok_or_else(not_pairs)?;
            let (value, after) = split_value(value.trim_ascii_start()).ok_or_else(not_pairs)?;
            self.set(name, value);
            rest = after.trim_ascii_start();
        }
        Ok(())
    }
}

/// Splits a URL after its user and password. As in libpq, they end at an `@` before the first `/`, so they may
/// contain `?`, `#` and `,`. A host can't contain `@`, so any further ones in it belong to the password too.
fn split_login(text: &str) -> (&str, &str) {
    let before_path = text.split('/').next().unwrap_or_default();
    let Some((login, rest)) = before_path.split_once('@') else { return ("", text) };
    let query = rest.split_once('?').filter(|(_, query)| query.contains('='));
    let servers = query.map_or(rest, |(servers, _)| servers);
    let (login, rest) = text.split_at(login.len() + servers.rfind('@').map_or(0, |at| at + 1));
    (login, rest.strip_prefix('@').unwrap_or(rest))
}

/// Splits `host[:port]`, in which an IPv6 address has brackets.
fn split_port(server: &str) -> Result<(&str, &str), Invalid> {
    let Some(bracketed) = server.strip_prefix('[') else {
        return Ok(server.split_once(':').unwrap_or((server, "")));
    };
    let split = bracketed.split_once("]:").or_else(|| Some((bracketed.strip_suffix(']')?, "")));
    split.ok_or_else(|| server_url::malformed("has an invalid IPv6 address"))
}

/// Returns the value at the start of the text and what follows it, or `None` if a quote isn't closed.
fn split_value(text: &str) -> Option<(String, &str)> {
    let quoted = text.strip_prefix('\'');
    let mut value = String::new();
    let mut characters = quoted.unwrap_or(text).chars();
    loop {
        match characters.next() {
            Some('\\') => value.extend(characters.next()),
            Some('\'') if quoted.is_some() => break,
            Some(space) if quoted.is_none() && space.is_ascii_whitespace() => break,
            Some(character) => value.push(character),
            None if quoted.is_some() => return None,
            None => break,
        }
    }
    Some((value, characters.as_str()))
}

fn decoded(part: &str) -> Result<String, Invalid> {
    let text = percent_decode_str(part).decode_utf8();
    text.map(Into::into).map_err(|_| server_url::malformed("is not UTF-8 after percent-decoding"))
}

fn not_pairs() -> Invalid {
    server_url::invalid(
        "must begin with postgres:// or postgresql://, or be key=value pairs such as \
         \"host=db user=peat\"; put single quotes around a password or other value that contains spaces",
    )
}
