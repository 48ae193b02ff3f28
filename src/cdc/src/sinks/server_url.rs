//! Parsing and validation of a sink's `url` setting.

use peat_gateway_host::saved_text::trim;
use peat_gateway_state::record::SINK_TEXT_BYTES_MAX;
use percent_encoding::percent_decode_str;
use reqwest::Url;

use super::credentials::{SecretText, SinkCredentials};
use super::{Invalid, Server};

/// Parses an absolute URL that has one of these schemes, a host, and no password.
fn parse_with_user(text: &str, schemes: &[&str]) -> Result<Url, Invalid> {
    // An unencoded `/`, `?` or `#` in a password ends the host early, and the result may still be a valid URL.
    // Only HTTP has a legitimate use for `@` in a path or in a parameter's name.
    let has_stray_at = |url: Url| {
        let names = url.query().into_iter().flat_map(|query| query.split('&'));
        let names = names.filter_map(|pair| pair.split('=').next());
        let mut parts = names.chain([url.path()]).chain(url.fragment());
        url.has_host() && !url.is_special() && parts.any(|part| part.contains('@'))
    };
    // If the password begins with such a character, the user looks like a host with an empty port.
    let rest = text.split_once("://").map_or("", |(_, rest)| rest);
    let has_empty_port = rest
        .split_once(['/', '?', '#'])
        .is_some_and(|(host, after)| host.ends_with(':') && after.contains('@'));
    if has_empty_port || Url::parse(text).is_ok_and(has_stray_at) {
        return Err(malformed("has an '@' after the host"));
    }
    parse_stored(text, schemes)
}

/// Like [`parse_with_user`], for a URL whose password has already been removed, so that any `@` is intended.
pub(super) fn parse_stored(text: &str, schemes: &[&str]) -> Result<Url, Invalid> {
    check_length(text)?;
    let url = Url::parse(text).map_err(|error| {
        // A list of servers that is split at a comma in a password has a piece with no `@`.
        if text.contains("://") || text.contains('@') {
            malformed(&format!("is invalid: {error}"))
        } else {
            invalid(&format!("must be absolute: {error}"))
        }
    })?;
    if !schemes.contains(&url.scheme()) {
        let why = format!("must begin with {}://", schemes.join(":// or "));
        return Err(if text.contains('@') { malformed(&why) } else { invalid(&why) });
    }
    // A percent-encoded host would be the path of a socket on the gateway's own machine.
    if url.host_str().is_none_or(|host| host.is_empty() || host.contains(['%', ','])) {
        return Err(invalid("must specify exactly one host"));
    }
    match (url.password(), url.fragment()) {
        (Some(_), _) => Err(credentials_in_url()),
        (_, Some(_)) if text.contains('@') => Err(malformed("must not have a fragment")),
        (_, Some(_)) => Err(invalid("must not have a fragment")),
        (None, None) => Ok(url),
    }
}

/// Like [`parse_with_user`], but also rejects a username, because some servers treat it as a token.
pub(super) fn parse(text: &str, schemes: &[&str]) -> Result<Url, Invalid> {
    let url = parse_with_user(text, schemes)?;
    if url.username().is_empty() { Ok(url) } else { Err(credentials_in_url()) }
}

/// Rejects a URL or list of URLs that is too long to store.
pub(super) fn check_length(text: &str) -> Result<(), Invalid> {
    if text.len() <= SINK_TEXT_BYTES_MAX {
        Ok(())
    } else {
        Err(invalid(&format!("must be at most {SINK_TEXT_BYTES_MAX} bytes")))
    }
}

/// Returns a URL without its user and password. Each is moved to the credentials unless they already have one.
pub(super) fn without_login(text: &str, credentials: &mut Option<SinkCredentials>) -> String {
    let text = trim(text);
    let Ok(mut url) = Url::parse(text) else { return text.to_owned() };
    let [user, password] = [url.username(), url.password().unwrap_or_default()]
        .map(|part| (!part.is_empty()).then(|| SecretText::new(decoded(part))));
    if (user.is_none() && password.is_none())
        || url.set_password(None).and_then(|()| url.set_username("")).is_err()
    {
        return text.to_owned();
    }
    let credentials = credentials.get_or_insert_default();
    credentials.user = credentials.user.take().or(user);
    credentials.password = credentials.password.take().or(password);
    url.into()
}

/// Percent-decodes a part of a URL.
pub(super) fn decoded(part: &str) -> String {
    percent_decode_str(part).decode_utf8_lossy().into_owned()
}

/// Returns a URL's host. IPv6 addresses are returned without brackets.
pub(super) fn host(url: &Url) -> &str {
    url.host_str().unwrap_or_default().trim_matches(['[', ']'])
}

/// Returns a URL's host and port. `default_port` applies to schemes other than HTTP's.
pub(super) fn server(text: &str, default_port: u16) -> Option<Server> {
    let url = Url::parse(text.trim()).ok()?;
    Some((host(&url).to_owned(), url.port_or_known_default().unwrap_or(default_port)))
}

/// Returns a URL's scheme, host and port. Text that isn't a valid URL is returned unchanged.
pub(super) fn origin(text: &str) -> String {
    Url::parse(text.trim()).map_or_else(
        |_| text.to_owned(),
        |url| format!("{} {} {:?}", url.scheme(), host(&url), url.port_or_known_default()),
    )
}

/// Builds an error for the `url` field.
pub(super) fn invalid(predicate: &str) -> Invalid {
    Invalid::new("url", format!("the URL {predicate}"))
}

/// Builds an error for a syntax problem that an unencoded password may have caused.
pub(super) fn malformed(predicate: &str) -> Invalid {
    invalid(&format!(
        "{predicate}; if it has a password with special characters, percent-encode them (/ as %2F, ? as %3F, \
         # as %23, @ as %40, a comma as %2C, & as %26, % as %25) or put the password in the credentials"
    ))
}

/// Builds the error for credentials in a URL, which is stored and displayed in plaintext.
pub(super) fn credentials_in_url() -> Invalid {
    invalid(
        "must not contain credentials; put the user and password, or the token, in the credentials field",
    )
}
