//! What a provider sends back through the browser.

use std::collections::BTreeMap;

use crate::Error;

/// The fields of a provider's response, from a query string or form.
pub struct ProviderResponse(BTreeMap<String, String>);

impl ProviderResponse {
    /// Parses URL-encoded fields.
    pub fn read(encoded: &[u8]) -> Self {
        Self(form_urlencoded::parse(encoded).into_owned().collect())
    }

    /// Returns the state value of the sign-in that this response belongs to. Empty if there is none.
    pub fn state(&self) -> &str {
        self.get("state").or_else(|| self.get("RelayState")).unwrap_or_default()
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(super) fn required(&self, name: &str) -> Result<&str, Error> {
        self.get(name).ok_or_else(|| {
            match self.get("error_description").or_else(|| self.get("error")) {
                Some(description) => Error::credential_rejected(format!(
                    "the provider rejected the sign-in: {description:?}"
                )),
                None => Error::credential_rejected(format!(
                    "the provider's response is missing the field {name}"
                )),
            }
        })
    }
}
