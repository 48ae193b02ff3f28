//! A setting: its key, variable and flag names, its type and its description.
//!
//! A component's struct and its rows in [`Setting`] come from one declaration, so that flags, variables,
//! file keys and the reference page can't drift apart.

use std::net::SocketAddr;
use std::path::PathBuf;

use peat_gateway_host::kek::Kek;
use peat_gateway_host::saved_text::{trim, unquoted};
use peat_gateway_host::secret::Secret;

use super::path;

/// How a setting is written in a TOML file; variables and flags are always text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A TOML string, in quotes.
    Text,
    /// A TOML integer, without quotes.
    Number,
    /// `true` or `false`.
    Boolean,
    /// An array of strings in TOML; elsewhere, text separated by commas, semicolons or whitespace.
    List,
    /// A string that is never displayed. It can also be read from a file.
    Secret,
}

/// One row of the configuration reference.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// `section.field`, as in the TOML file.
    pub key: &'static str,
    /// The environment variable.
    pub environment: &'static str,
    /// The flag of `serve`, without dashes; a secret has none.
    pub flag: &'static str,
    /// The flag that names a secret's file, without dashes.
    pub file_flag: &'static str,
    /// The default as text; empty if there is none.
    pub default: &'static str,
    /// The TOML type of the value.
    pub kind: Kind,
    /// The field's doc comment.
    pub doc: &'static str,
}

/// A component: a section of the file.
#[derive(Clone, Copy, Debug)]
pub struct Section {
    /// The section's name in the file.
    pub name: &'static str,
    /// The struct's doc comment.
    pub doc: &'static str,
    /// The settings that the section may hold.
    pub settings: &'static [Setting],
}

/// A type that a setting may have.
pub(super) trait Value: Sized {
    /// The TOML type of the value.
    const KIND: Kind;
    /// Parses the text. The error message completes "… is".
    fn parse(text: &str) -> Result<Self, String>;
    /// Returns the value as text without secrets, or `None` if it is unset.
    fn redacted(&self) -> Option<String>;
    /// Returns the value to use if the setting is unset and has no default.
    fn absent() -> Option<Self> {
        None
    }
}

impl<T: Value> Value for Option<T> {
    const KIND: Kind = T::KIND;
    fn parse(text: &str) -> Result<Self, String> {
        T::parse(text).map(Some)
    }
    fn redacted(&self) -> Option<String> {
        self.as_ref()?.redacted()
    }
    fn absent() -> Option<Self> {
        Some(None)
    }
}

impl Value for String {
    const KIND: Kind = Kind::Text;
    fn parse(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() { Err("empty".into()) } else { Ok(text.to_owned()) }
    }
    fn redacted(&self) -> Option<String> {
        Some(without_credentials(self))
    }
}

impl Value for PathBuf {
    const KIND: Kind = Kind::Text;
    fn parse(text: &str) -> Result<Self, String> {
        path::read(text).map_err(|error| error.to_string())
    }
    fn redacted(&self) -> Option<String> {
        Some(self.display().to_string())
    }
}

impl Value for SocketAddr {
    const KIND: Kind = Kind::Text;
    fn parse(text: &str) -> Result<Self, String> {
        super::addresses::bind_address(text).map_err(|error| error.to_string())
    }
    fn redacted(&self) -> Option<String> {
        Some(self.to_string())
    }
}

impl Value for u64 {
    const KIND: Kind = Kind::Number;
    fn parse(text: &str) -> Result<Self, String> {
        text.parse().map_err(|_| "not a non-negative integer".into())
    }
    fn redacted(&self) -> Option<String> {
        Some(self.to_string())
    }
}

impl Value for u16 {
    const KIND: Kind = Kind::Number;
    fn parse(text: &str) -> Result<Self, String> {
        text.parse().map_err(|_| "not an integer from 0 to 65535".into())
    }
    fn redacted(&self) -> Option<String> {
        Some(self.to_string())
    }
}

impl Value for bool {
    const KIND: Kind = Kind::Boolean;
    fn parse(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" | "1" => Ok(true),
            "false" | "no" | "off" | "0" => Ok(false),
            _ => Err("neither true nor false".into()),
        }
    }
    fn redacted(&self) -> Option<String> {
        Some(self.to_string())
    }
}

impl Value for Vec<String> {
    const KIND: Kind = Kind::List;
    fn parse(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Ok(Vec::new());
        }
        let mut items = Vec::new();
        for item in text.split([',', ';']) {
            let before = items.len();
            // List items never contain spaces.
            items.extend(item.split_whitespace().map(|item| unquoted(trim(item)).to_owned()));
            if items.get(before).is_none_or(String::is_empty) {
                // A template may have substituted an empty variable, so this is a missing item, not a stray separator.
                return Err("a list with an empty item".into());
            }
        }
        Ok(items)
    }
    fn redacted(&self) -> Option<String> {
        (!self.is_empty()).then(|| without_credentials(&self.join(",")))
    }
}

impl Value for Secret {
    const KIND: Kind = Kind::Secret;
    fn parse(text: &str) -> Result<Self, String> {
        Secret::parse(text).map_err(|error| error.to_string())
    }
    fn redacted(&self) -> Option<String> {
        Some(REDACTED.to_owned())
    }
}

impl Value for Kek {
    const KIND: Kind = Kind::Secret;
    fn parse(text: &str) -> Result<Self, String> {
        let key = Secret::parse(text).map_err(|error| error.to_string())?;
        Kek::parse(key.expose())
            .map_err(|_| "neither 64 hexadecimal digits nor 32 bytes in base64".into())
    }
    fn redacted(&self) -> Option<String> {
        Some(REDACTED.to_owned())
    }
}

impl Value for Vec<Kek> {
    const KIND: Kind = Kind::Secret;
    fn parse(text: &str) -> Result<Self, String> {
        let keys = Secret::parse(text).map_err(|error| error.to_string())?;
        keys.expose().lines().map(<Kek as Value>::parse).collect()
    }
    fn redacted(&self) -> Option<String> {
        self.first()?.redacted()
    }
    fn absent() -> Option<Self> {
        Some(Vec::new())
    }
}

/// Replaces a secret in diagnostics.
const REDACTED: &str = "[redacted]";

/// Redacts the user information and the query of URLs. The text isn't parsed, because a password may contain
/// separators; if it has several URLs, this removes more than necessary.
fn without_credentials(text: &str) -> String {
    let text = match text.rsplit_once('@') {
        Some((before, after)) => {
            let scheme = before.split_once("://").map(|(scheme, _)| scheme);
            let scheme = scheme.filter(|scheme| scheme.chars().all(|c| c.is_ascii_alphabetic()));
            let prefix = scheme.map(|scheme| format!("{scheme}://")).unwrap_or_default();
            // The `@` may be in the query, whose remainder would then pass as the host.
            let host = if before.contains('?') { REDACTED } else { after };
            format!("{prefix}{REDACTED}@{host}")
        }
        None => text.to_owned(),
    };
    match text.split_once('?') {
        Some((address, _)) => format!("{address}?{REDACTED}"),
        None => text,
    }
}
/// Declares components: the structs, and their sections for flags, variables, file and reference.
macro_rules! components {
    ($(
        $(#[doc = $about:literal])+
        $name:ident in $section:literal {
            $(
                $(#[doc = $doc:literal])+
                $field:ident: $type:ty = $default:literal, $environment:literal, $flag:literal;
            )+
        }
    )+) => {
        $(
            $(#[doc = $about])+
            #[derive(Clone, Debug)]
            pub struct $name {
                $( $(#[doc = $doc])+ pub $field: $type, )+
            }

            impl $name {
                const SECTION: Section = Section {
                    name: $section,
                    doc: concat!($($about),+),
                    settings: &[$( Setting {
                        key: concat!($section, ".", stringify!($field)),
                        environment: $environment,
                        flag: $flag,
                        file_flag: concat!($flag, "-file"),
                        default: $default,
                        kind: <$type as Value>::KIND,
                        doc: concat!($($doc),+),
                    } ),+],
                };

                /// Parses the component. Returns `None` after recording any problems.
                pub(super) fn read(given: &mut RawConfig) -> Option<Self> {
                    $( let $field = given.value::<$type>(concat!($section, ".", stringify!($field)), $default); )+
                    Some(Self { $($field: $field?),+ })
                }

                /// Returns each setting's key and its value without secrets.
                pub(super) fn redacted(&self) -> Vec<(&'static str, Option<String>)> {
                    vec![$( (concat!($section, ".", stringify!($field)), Value::redacted(&self.$field)) ),+]
                }
            }
        )+

        /// Every section, in the order of the reference page.
        pub const SECTIONS: &[Section] = &[$($name::SECTION),+];
    };
}
pub(super) use components;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_in_urls_are_redacted() {
        for (text, expected) in [
            ("nats://host:4222", "nats://host:4222"),
            ("nats://user:p@ss,w/rd@host:4222", "nats://[redacted]@host:4222"),
            ("user:pass://word@host", "[redacted]@host"),
            ("https://host/path?key=secret", "https://host/path?[redacted]"),
            ("https://host/path?key=sec@ret", "https://[redacted]@[redacted]"),
        ] {
            assert_eq!(without_credentials(text), expected);
        }
    }
}
