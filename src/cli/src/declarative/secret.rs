//! References to secrets. A configuration file never holds a value, and no error quotes one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use peat_gateway_api_types::Credentials;
use peat_gateway_config::{Environment as _, PathError, Process, read_path};
use peat_gateway_crypto::sha256;
use peat_gateway_host::saved_text::trim;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};
use utoipa::{PartialSchema as _, ToSchema};
use zeroize::Zeroizing;

use crate::kept_credentials::is_generated;

/// Length of the checksum in an exported variable's name, in bytes.
const CHECKSUM_BYTES: usize = 4;

/// The start of the path of each credential's field.
pub(super) const CREDENTIALS_PREFIX: &str = "credentials.";

/// Where `apply` reads a secret, on the machine that runs it, or `remove`. A stored secret that a file omits is kept.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum SecretRef {
    /// The name of an environment variable.
    Env(String),
    /// The path of a file, relative to the configuration file.
    File(String),
    /// Removes the stored secret.
    Remove,
}

/// Why a reference yields no secret. The message includes the cause.
#[derive(Debug, thiserror::Error)]
enum SecretError {
    #[error("{0} is not set")]
    NotSet(SecretRef),
    #[error("{0} is {1}")]
    InvalidPath(SecretRef, PathError),
    #[error("could not read {}: {error}", path.display())]
    Unreadable { path: PathBuf, error: io::Error },
    #[error("{} has no value", SecretRef::Remove)]
    Removed,
    #[error("{0} is empty")]
    Empty(SecretRef),
    #[error("{0} must contain one `Name: value` per line")]
    InvalidHeaders(SecretRef),
}

impl<'de> Deserialize<'de> for SecretRef {
    // The derived implementation would quote a secret that was written in place of its reference.
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(from)?;
        if value.as_str().is_some_and(|word| word.eq_ignore_ascii_case("remove")) {
            return Ok(Self::Remove);
        }
        let only = value.as_object().filter(|map| map.len() == 1).and_then(|map| map.iter().next());
        match only.map(|(key, value)| (key.as_str(), value.as_str().map(trim))) {
            Some(("env", Some(name))) if is_variable_name(name) => Ok(Self::Env(name.to_owned())),
            Some(("file", Some(path))) if !path.is_empty() => Ok(Self::File(path.to_owned())),
            _ => Err(D::Error::custom(
                "a secret must be a reference: `{env: VARIABLE_NAME}` or `{file: PATH}`, or the word `remove`",
            )),
        }
    }
}

fn is_variable_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

impl fmt::Display for SecretRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Env(name) => write!(f, "the variable {name}"),
            Self::File(path) => write!(f, "the file {path}"),
            Self::Remove => f.write_str("`remove`"),
        }
    }
}

impl SecretRef {
    /// Returns the reference that `export` writes. It depends only on names, so every cluster exports the same one.
    pub(super) fn exported(org: Option<&str>, noun: &str, name: &str, field: &str) -> Self {
        let owner: Vec<_> = org.into_iter().chain([noun, name]).map(variable_part).collect();
        Self::Env(format!("SECRET__{}__{}", owner.join("__"), field.to_ascii_uppercase()))
    }

    /// Whether this stands for a value, as opposed to its removal.
    pub(super) fn has_value(&self) -> bool {
        !matches!(self, Self::Remove)
    }

    /// Reads the secret. `directory` is the base of a relative path.
    fn read(&self, directory: &Path) -> Result<Zeroizing<String>, SecretError> {
        let text = Zeroizing::new(match self {
            Self::Env(name) => {
                Process.variables().remove(name).ok_or_else(|| SecretError::NotSet(self.clone()))?
            }
            Self::File(path) => {
                let path = read_path(path)
                    .map_err(|error| SecretError::InvalidPath(self.clone(), error))?;
                let path = directory.join(path);
                Process.read_file(&path).map_err(|error| SecretError::Unreadable { path, error })?
            }
            Self::Remove => return Err(SecretError::Removed),
        });
        match trim(&text) {
            "" => Err(SecretError::Empty(self.clone())),
            secret => Ok(Zeroizing::new(secret.to_owned())),
        }
    }
}

/// Converts a name to a part of a variable's name. A name that the conversion can't represent gets a checksum, so
/// that `a-b`, `a_b` and `A-b` never share a secret.
fn variable_part(name: &str) -> String {
    let words =
        name.split(|one: char| !one.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut words: Vec<String> = words.map(str::to_ascii_uppercase).collect();
    if words.join("-").to_ascii_lowercase() != name {
        let hash = sha256::digest(name);
        words.push(hex::encode_upper(&hash[..CHECKSUM_BYTES]));
    }
    words.join("_")
}

/// The name of a field of the API's [`Credentials`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
pub(super) struct CredentialName(pub(super) String);

impl<'de> Deserialize<'de> for CredentialName {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let name = String::deserialize(from)?;
        let schema = json!(Credentials::schema());
        let fields = schema["properties"].as_object().into_iter().flat_map(Map::keys);
        let known: Vec<&str> = fields.map(String::as_str).collect();
        if known.contains(&name.as_str()) {
            return Ok(Self(name));
        }
        let known = known.join(", ");
        Err(D::Error::custom(format!("unknown credential `{name}`, expected one of {known}")))
    }
}

/// References to the credentials of a destination.
pub(super) type References = BTreeMap<CredentialName, SecretRef>;

/// Returns the references that `export` writes for the credentials with these names.
pub(super) fn exported_credentials(
    org: Option<&str>,
    noun: &str,
    name: &str,
    fields: Vec<String>,
) -> References {
    let reference = |field: String| {
        let reference = SecretRef::exported(org, noun, name, &field);
        (CredentialName(field), reference)
    };
    fields.into_iter().map(reference).collect()
}

/// Reads secrets into the fields of a request, or returns one problem for each that can't be read. `is_stored` is
/// whether their resource exists.
pub(super) fn read_fields(
    references: &[(String, &SecretRef)],
    directory: &Path,
    is_stored: bool,
) -> Result<Map<String, Value>, Vec<String>> {
    let mut fields = Map::new();
    let mut problems = Vec::new();
    for (path, reference) in references {
        let credential = path.strip_prefix(CREDENTIALS_PREFIX);
        let value = reference.read(directory).and_then(|text| match credential {
            Some("headers") => {
                headers(&text).ok_or_else(|| SecretError::InvalidHeaders((*reference).clone()))
            }
            _ => Ok(text.as_str().into()),
        });
        let hint = if credential.is_some_and(is_generated) {
            "; provide it, or remove the field to let the gateway keep or generate it"
        } else if is_stored {
            "; provide it or, unless the address changes, omit the field to keep what is stored"
        } else {
            ""
        };
        match (value, credential) {
            (Ok(value), Some(name)) => {
                fields.entry("credentials").or_insert(Value::Null)[name] = value;
            }
            (Ok(value), None) => drop(fields.insert(path.clone(), value)),
            (Err(why), _) => problems.push(format!("{path}: {why}{hint}")),
        }
    }
    if problems.is_empty() { Ok(fields) } else { Err(problems) }
}

/// Parses HTTP headers. They are one secret, because the API doesn't return their names.
fn headers(text: &str) -> Option<Value> {
    let mut headers = Map::new();
    for line in text.lines().map(trim).filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(':')?;
        if headers.insert(trim(name).to_owned(), trim(value).into()).is_some() {
            return None;
        }
    }
    Some(headers.into())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn different_names_never_share_a_variable() {
        let names = ["a-b", "a_b", "A-b", "a--b", "a b", "ä-b", "ö-b", "a-b-"];
        let parts: BTreeSet<_> = names.into_iter().map(variable_part).collect();
        assert_eq!(parts.len(), names.len(), "{parts:?}");
        assert!(parts.iter().all(|part| is_variable_name(part) && !part.contains("__")));
        assert_eq!(variable_part("a-b"), "A_B");
    }
}
