//! Parsing and validation of a sink's `url` setting.

use peat_gateway_cluster::saved_text::trim;
use peat_gateway_state::record::SINK_TEXT_BYTES_MAX;
use percent_encoding::percent_decode_str;
use reqwest::Url;

use super::Invalid;
use super::credentials::{SecretText, SinkCredentials};

/// Parses an absolute URL that has one of these schemes, a host, and no password.
pub(super) fn parse_with_user(text: &str, schemes: &[&str]) -> Result<Url, Invalid> {
    check_length(text)?;
    let url = Url::parse(text).map_err(|error| invalid(&format!("must be absolute: {error}")))?;
    if !schemes.contains(&url.scheme()) {
        return Err(invalid(&format!("must begin with {}://", schemes.join(":// or "))));
    }
    // A percent-encoded host would be the path of a socket on the gateway's own machine.
    if url.host_str().is_none_or(|host| host.is_empty() || host.contains(['%', ','])) {
        return Err(invalid("must specify exactly one host"));
    }
    match (url.password(), url.fragment()) {
        (Some(_), _) => Err(credentials_in_url()),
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
    match text.len() <= SINK_TEXT_BYTES_MAX {
        true => Ok(()),
        false => Err(invalid(&format!("must be at most {SINK_TEXT_BYTES_MAX} bytes"))),
    }
}

/// Returns a URL without its password, which is moved to the credentials unless they already have one.
pub(super) fn without_password(text: &str, credentials: &mut Option<SinkCredentials>) -> String {
    if let Ok(mut url) = Url::parse(trim(text))
        && let Some(password) = url.password().map(decoded).map(SecretText::new)
        && url.set_password(None).is_ok()
    {
        credentials.get_or_insert_default().password.get_or_insert(password);
        return url.into();
    }
    trim(text).to_owned()
}

/// Returns the user from the credentials, falling back to the one in the URL.
pub(super) fn user(url: &Url, credentials: &SinkCredentials) -> Option<String> {
    let explicit = credentials.user.as_ref().map(|user| user.expose().to_owned());
    explicit.or_else(|| Some(decoded(url.username())).filter(|user| !user.is_empty()))
}

/// Percent-decodes a part of a URL.
pub(super) fn decoded(part: &str) -> String {
    percent_decode_str(part).decode_utf8_lossy().into_owned()
}

/// Returns a URL's host. IPv6 addresses are returned without brackets.
pub(super) fn host(url: &Url) -> &str {
    url.host_str().unwrap_or_default().trim_matches(['[', ']'])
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

/// Builds the error for credentials in a URL, which is stored and displayed in plaintext.
fn credentials_in_url() -> Invalid {
    invalid("must not contain credentials; use the credentials field")
}
