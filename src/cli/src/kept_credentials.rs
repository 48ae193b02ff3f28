//! Keeps a command from dropping stored credentials that it doesn't mention.

use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::{CredentialNames, Credentials};
use peat_gateway_client::{Client, Request};
use serde_json::json;

use crate::Failure;

/// The credentials in a command's options.
pub(crate) struct GivenCredentials<'c> {
    pub(crate) credentials: Option<&'c Credentials>,
    /// Whether the command has `--credentials-file`, which states all credentials.
    pub(crate) is_complete: bool,
}

impl GivenCredentials<'_> {
    /// Returns `keep_credentials` for a request that would otherwise replace all credentials, if it needs the field.
    /// Prints a warning that names those that `--credentials-file` removes. `list` returns the stored ones.
    ///
    /// # Errors
    /// The credentials can't be listed, so the request might drop one.
    pub(crate) async fn to_keep(
        &self,
        client: &Client,
        list: Request<CredentialNames>,
    ) -> Result<Option<Vec<String>>, Failure> {
        let mut omitted = client.call(list).await?.fields;
        let given = json!(self.credentials);
        omitted.retain(|name| given.get(name).is_none());
        let keeps_signing_secrets = given.get("signing_secret").is_none();
        let is_dropped = |name: &&str| match *name {
            "previous_signing_secret" => !keeps_signing_secrets,
            name => !is_generated(name),
        };
        let dropped: Vec<&str> = omitted.iter().map(String::as_str).filter(is_dropped).collect();
        if dropped.is_empty() {
            return Ok(None);
        }
        if self.is_complete {
            let dropped = dropped.join(", ");
            let dropped = replace_invisible(&dropped);
            eprintln!(
                "warning: the update removes the credentials that --credentials-file omits: {dropped}"
            );
            return Ok(None);
        }
        Ok(Some(omitted))
    }
}

/// Whether the gateway generates a credential if necessary, and keeps it in every update that omits it.
pub(crate) fn is_generated(name: &str) -> bool {
    matches!(name, "signing_secret" | "hash_key")
}
