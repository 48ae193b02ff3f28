//! The cluster's security settings, and the parts of them that are shown before sign-in.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::formation_settings::decode_stored;
use crate::SignInMethod;

/// The idle timeouts, the sign-in notice, the classification banner, the FIPS requirement, the public URL and the outbound
/// list. Null stands for the default. An update keeps the omitted ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct SecuritySettings {
    /// How long a session may be idle before it expires, in ms. Default: 30 minutes.
    #[schema(minimum = 300_000, maximum = 43_200_000)]
    pub session_idle_ms: Option<u64>,
    /// A shorter idle timeout for the admin token and for anyone with a role that allows more than reading, in ms.
    /// Default: `session_idle_ms`.
    #[schema(minimum = 300_000, maximum = 43_200_000)]
    pub admin_session_idle_ms: Option<u64>,
    /// Plain text that users must accept before they sign in: at most 4,000 characters. Anyone can read it.
    pub sign_in_notice: Option<String>,
    /// The classification marking of pages and exports: one line of at most 120 characters. Anyone can read it.
    pub banner_text: Option<String>,
    /// The banner's background color, as `#rrggbb`. Default: gray.
    pub banner_color: Option<String>,
    /// Whether only nodes with the FIPS build may join. Can be set to true only while every member runs that build.
    pub require_fips: Option<bool>,
    /// The URL at which browsers reach the gateway, such as `https://gateway.example.com`. A node's own
    /// `identity.public_url` takes precedence. Absent from responses unless it is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_url: Option<String>,
    /// The only hosts and networks that organizations may connect to: 1 to 256 entries, such as `public` or
    /// `acme=db.corp:5432`. A node's own `gateway.outbound_allow` takes precedence. Absent from responses unless it is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outbound_allow: Option<Vec<String>>,
}

impl SecuritySettings {
    /// Decodes the stored settings, which are JSON by name. Ignores those that a later release has written.
    pub fn from_stored(stored: &BTreeMap<String, String>) -> Self {
        decode_stored(stored)
    }
}

/// What a sign-in page shows.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(as = SignInMethods)]
#[non_exhaustive]
pub struct SignInPage {
    /// The providers that the page offers.
    pub providers: Vec<SignInMethod>,
    /// The notice that users must accept; absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notice: Option<SignInNotice>,
    /// The classification banner; absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub banner: Option<Banner>,
}

/// A notice that users must accept before they sign in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SignInNotice {
    /// The value for the parameter `accept_notice`. It changes with the text.
    pub id: String,
    /// Plain text, which may have several lines.
    pub text: String,
}

impl SignInNotice {
    /// Creates a notice.
    pub fn new(id: String, text: String) -> Self {
        Self { id, text }
    }
}

/// A classification banner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Banner {
    /// One line of plain text.
    pub text: String,
    /// The background color, as `#rrggbb`.
    pub color: String,
    /// Black or white, whichever is easier to read on `color`, as `#rrggbb`.
    pub text_color: String,
}

impl Banner {
    /// Creates a banner. It is gray unless `color` has the form `#rrggbb`.
    pub fn new(text: String, color: Option<&str>) -> Self {
        let [red, green, blue] = color.and_then(Self::parse_color).unwrap_or([0x59; 3]);
        let luminance = 0.2126 * linear(red) + 0.7152 * linear(green) + 0.0722 * linear(blue);
        // At this relative luminance, black and white have the same contrast ratio, of 4.58 (WCAG 2).
        let text_color = if luminance > 0.179 { "#000000" } else { "#ffffff" };
        let color = format!("#{red:02x}{green:02x}{blue:02x}");
        Self { text, color, text_color: text_color.to_owned() }
    }

    /// Returns the red, green and blue of `#rrggbb`; `None` for any other text.
    pub fn parse_color(color: &str) -> Option<[u8; 3]> {
        let digits = color.strip_prefix('#')?;
        if digits.len() != 6 || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return None;
        }
        let [_, red, green, blue] = u32::from_str_radix(digits, 16).ok()?.to_be_bytes();
        Some([red, green, blue])
    }
}

/// Converts an sRGB channel to linear light.
fn linear(channel: u8) -> f64 {
    let value = f64::from(channel) / 255.0;
    if value <= 0.04045 { value / 12.92 } else { ((value + 0.055) / 1.055).powf(2.4) }
}
