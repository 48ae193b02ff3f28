//! Decides what a change does with each secret of a resource. These rules are the same for every kind of resource:
//!
//! | The file has | The stored secret is |
//! |---|---|
//! | a reference | replaced if the change sends secrets, and otherwise kept |
//! | nothing | kept, but never for a new address |
//! | `remove` | removed |

use peat_gateway_api_types::SinkType;

use super::resource::{Resource, Spec};
use super::secret::{CREDENTIALS_PREFIX, SecretRef};
use crate::kept_credentials::is_generated;

/// The CA decides which server receives the other credentials, so it is a part of the address.
const CA: &str = "credentials.ca";

/// What a change does with a resource's secrets, each of which is named by the path of its field.
#[derive(Debug, Default)]
pub(super) struct SecretPlan<'s> {
    /// The secrets that are read and sent.
    pub(super) sent: Vec<(String, &'s SecretRef)>,
    /// The stored secrets that stay as they are.
    pub(super) kept: Vec<String>,
    /// The stored secrets that are removed.
    pub(super) removed: Vec<String>,
    /// Why the change can't be made, and what to write instead.
    pub(super) conflict: Option<String>,
}

impl<'s> SecretPlan<'s> {
    pub(super) fn of_new(resource: &'s Resource) -> Self {
        let sent = resource.secrets();
        let required = resource.required_secret();
        let missing = required.filter(|field| !sent.iter().any(|(path, _)| path == field));
        let conflict = missing
            .map(|field| format!("a new one needs a reference, such as `{field}: {{env: NAME}}`"));
        Self { sent, conflict, ..Self::default() }
    }

    pub(super) fn of_deleted(resource: &Resource) -> Self {
        Self { removed: paths(resource), ..Self::default() }
    }

    /// Plans an update. `resends` is whether the secrets that the file refers to are sent even if none is new.
    pub(super) fn of_update(from: &Resource, to: &'s Resource, resends: bool) -> Self {
        let stored = paths(from);
        let named = paths(to);
        let mut removed = to.removed_secrets();
        removed.retain(|path| stored.contains(path));
        let added: Vec<&String> = named.iter().filter(|path| !stored.contains(path)).collect();
        let changes_ca = added.iter().copied().chain(&removed).any(|path| path == CA);
        let moves = changes_ca || from.address() != to.address();
        let sends = resends || moves || !added.is_empty();
        let sent = if sends { to.secrets() } else { Vec::new() };

        let mut kept = stored;
        kept.retain(|path| !removed.contains(path));
        kept.retain(|path| !sent.iter().any(|(replaced, _)| replaced == path));
        // Another type of destination has no use even for the credentials that are never sent.
        let changes_type = from.destination().map(std::mem::discriminant)
            != to.destination().map(std::mem::discriminant);
        let is_stranded = |path: &&String| changes_type || (moves && is_transmitted(path));
        let stranded: Vec<&str> = kept.iter().filter(is_stranded).map(String::as_str).collect();
        let conflict = if stranded.is_empty() {
            removed.iter().find_map(|path| why_required(to, path))
        } else {
            Some(format!(
                "its address changes, and a stored secret is never sent to a new one; set each of these to a \
                 reference such as `{{env: NAME}}`, or to `remove`: {}",
                stranded.join(", ")
            ))
        };
        Self { sent, kept, removed, conflict }
    }

    /// Whether any secret is sent.
    pub(super) fn sends(&self) -> bool {
        !self.sent.is_empty()
    }

    /// Whether any secret is sent or removed.
    pub(super) fn changes_any(&self) -> bool {
        self.sends() || !self.removed.is_empty()
    }

    /// Returns the names of the credentials that are kept, for `keep_credentials` in a request.
    pub(super) fn kept_credentials(&self) -> Vec<String> {
        let names = self.kept.iter().filter_map(|path| path.strip_prefix(CREDENTIALS_PREFIX));
        names.map(str::to_owned).collect()
    }

    /// Whether a credential is kept that the gateway wouldn't keep or generate by itself.
    pub(super) fn keeps_provided_credential(&self) -> bool {
        self.kept_credentials().iter().any(|name| !is_generated(name))
    }
}

fn paths(resource: &Resource) -> Vec<String> {
    resource.secrets().into_iter().map(|(path, _)| path).collect()
}

/// Whether the other side of a connection receives a secret. One that is added later counts until it is listed here.
fn is_transmitted(path: &str) -> bool {
    !matches!(
        path.strip_prefix(CREDENTIALS_PREFIX),
        Some("signing_secret" | "previous_signing_secret" | "hash_key" | "ca")
    )
}

/// Explains why a resource can't do without a secret, if it can't.
fn why_required(resource: &Resource, path: &str) -> Option<String> {
    let why = match (path.strip_prefix(CREDENTIALS_PREFIX)?, &resource.spec) {
        ("signing_secret", _) => {
            // A notifier is a webhook too.
            let is_webhook =
                resource.destination().is_none_or(|one| matches!(one, SinkType::Webhook(_)));
            is_webhook.then_some("a webhook always signs its requests")
        }
        ("hash_key", Spec::Sink(sink)) => {
            let hashes = sink.redact.as_ref().is_some_and(|fields| !fields.hash.is_empty());
            hashes.then_some("the sink hashes fields")
        }
        _ => None,
    }?;
    Some(format!("{path} can't be removed, because {why}; omit it, or refer to a new one"))
}
