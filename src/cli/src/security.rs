//! The security settings in `cluster settings`, and the notice and the banner that other commands show.

use clap::Args;
use clap::builder::BoolishValueParser;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::{SecuritySettings, SignInPage};
use peat_gateway_client::{Client, Error, requests};
use peat_gateway_host::saved_text::trim;
use serde::Deserialize as _;
use serde_json::{Map, Value};

use super::fields::columns;
use super::output::Column;
use super::{Exit, Failure, durations, exit_of, input};

#[derive(Args, Debug)]
pub(super) struct SecurityChanges {
    /// Idle timeout of sessions, such as 15m; '' restores the default of 30m
    #[arg(long, value_name = "TIME")]
    session_idle_ms: Option<String>,
    /// Shorter idle timeout for everyone whose role allows more than reading, such as 10m; '' removes it
    #[arg(long, value_name = "TIME")]
    admin_session_idle_ms: Option<String>,
    /// Text that users must accept before they sign in; '' removes it
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    sign_in_notice: Option<String>,
    /// Classification marking of every page, export and support bundle; '' removes it
    #[arg(long, value_name = "TEXT")]
    banner_text: Option<String>,
    /// Background color of the banner, such as '#007a33'; '' restores the default
    #[arg(long, value_name = "COLOR")]
    banner_color: Option<String>,
    /// Whether only nodes with the FIPS build may join; every member must run it already
    #[arg(long, value_name = "BOOL", value_parser = BoolishValueParser::new())]
    require_fips: Option<bool>,
    /// URL at which browsers reach the gateway, such as `https://gateway.example.com`; '' removes it
    #[arg(long, value_name = "URL")]
    public_url: Option<String>,
    /// The only hosts and networks that organizations may connect to, such as 'public,acme=db.corp:5432'; replaces
    /// the whole list, and '' removes it
    #[arg(long, value_name = "LIST")]
    outbound_allow: Option<String>,
}

pub(super) const COLUMNS: &[Column] = columns! { SecuritySettings:
    ("session_idle_ms", session_idle_ms),
    ("admin_session_idle_ms", admin_session_idle_ms),
    ("banner_text", banner_text),
    ("banner_color", banner_color),
    ("require_fips", require_fips),
    ("public_url", public_url),
};

impl SecurityChanges {
    /// Returns the body of the update, which is empty if no option is set.
    ///
    /// # Errors
    /// A duration is malformed.
    pub(super) fn patch(self) -> Result<Map<String, Value>, Failure> {
        let options = [
            ("session_idle_ms", self.session_idle_ms),
            ("admin_session_idle_ms", self.admin_session_idle_ms),
            ("sign_in_notice", self.sign_in_notice),
            ("banner_text", self.banner_text),
            ("banner_color", self.banner_color),
            ("public_url", self.public_url),
        ];
        let mut patch = Map::new();
        for (name, text) in options {
            // The text may come from a file that was saved on Windows.
            let value = match text.as_deref().map(trim) {
                None => continue,
                Some("") => Value::Null,
                Some(text) if name.ends_with("_ms") => durations::field_value(name, text)
                    .map_err(|why| input::invalid(format!("invalid value for {name}: {why}")))?,
                Some(text) => text.replace("\r\n", "\n").into(),
            };
            patch.insert(name.to_owned(), value);
        }
        if let Some(is_required) = self.require_fips {
            patch.insert("require_fips".to_owned(), is_required.into());
        }
        if let Some(list) = self.outbound_allow.as_deref().map(trim) {
            let entries = list.split([',', '\n']).map(str::trim).filter(|entry| !entry.is_empty());
            let value = if list.is_empty() { Value::Null } else { entries.collect() };
            patch.insert("outbound_allow".to_owned(), value);
        }
        Ok(patch)
    }
}

/// Makes the changes, if there are any, and returns the settings that don't have their defaults.
///
/// # Errors
/// The gateway rejects the request or is unreachable.
pub(super) async fn update(
    client: &Client,
    patch: &Map<String, Value>,
) -> Result<Map<String, Value>, Failure> {
    let request = if patch.is_empty() {
        requests::get_security_settings()
    } else {
        requests::update_security_settings(&SecuritySettings::default()).body(patch)
    };
    let mut settings = client.send(request).await?.json().as_object().cloned().unwrap_or_default();
    settings.retain(|_, value| !value.is_null());
    Ok(settings)
}

/// Fetches the notice and the banner, which needs neither a role nor a quorum.
///
/// # Errors
/// The gateway is unreachable, or its response is malformed.
pub(super) async fn sign_in_page(client: &Client) -> Result<SignInPage, Error> {
    match client.send(requests::list_sign_in_methods()).await {
        Ok(response) => SignInPage::deserialize(response.json()).map_err(|error| {
            Error::Unexpected { url: "/session/methods".to_owned(), reason: error.to_string() }
        }),
        // The first release has no sign-in.
        Err(error) if exit_of(&error) == Exit::NotFound => Ok(SignInPage::default()),
        Err(error) => Err(error),
    }
}

/// Returns text of several lines for a terminal, without anything that the terminal would interpret.
pub(super) fn printable_lines(text: &str) -> String {
    let printable = |line: &str| replace_invisible(&line.replace('\t', " "));
    Vec::from_iter(text.lines().map(printable)).join("\n")
}
