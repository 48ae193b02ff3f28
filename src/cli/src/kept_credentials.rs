//! Keeps a command from dropping stored credentials that it doesn't mention.

use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::{CredentialNames, Credentials};
use peat_gateway_client::{Client, Error, Request};
use serde_json::json;

use crate::{Exit, Failure, exit_of};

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
    /// The gateway can't list the credentials, so the request might drop one.
    pub(crate) async fn to_keep(
        &self,
        client: &Client,
        list: Request<CredentialNames>,
    ) -> Result<Option<Vec<String>>, Failure> {
        let mut omitted = match client.call(list).await {
            Ok(names) => names.fields,
            Err(error) if exit_of(&error) != Exit::NotFound => return Err(error.into()),
            Err(_) if self.is_complete => return Ok(None),
            Err(_) => {
                let message = "could not keep the stored credentials, because the gateway is an earlier release; \
                               finish its upgrade, or provide all of them with --credentials-file (`{}` for none)";
                return Err(Failure::new(Exit::Rejected, message));
            }
        };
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

/// Adds the remedy for a node that doesn't know how to keep or remove a single secret. `edits_single_secret` is whether
/// the request has a field for that, which an earlier release rejects like any unknown field.
pub(crate) fn explain_earlier_release(mut error: Error, edits_single_secret: bool) -> Error {
    if let Error::Problem { code, detail, .. } = &mut error
        && code == "invalid_body"
        && edits_single_secret
    {
        detail.push_str(
            "; if the node is an earlier release, it can't keep or remove a single secret: finish its upgrade, or \
             provide all credentials",
        );
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_for_an_earlier_release_does_not_depend_on_its_wording() {
        let explained = |code: &str, edits_single_secret| {
            let error =
                Error::Problem { status: 422, code: code.to_owned(), detail: "why".to_owned() };
            explain_earlier_release(error, edits_single_secret).to_string()
        };
        assert!(
            explained("invalid_body", true).starts_with("why; if the node is an earlier release")
        );
        assert_eq!(explained("invalid_body", false), "why (invalid_body)");
        assert_eq!(explained("invalid_credentials", true), "why (invalid_credentials)");
    }
}
