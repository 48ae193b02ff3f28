//! Signing out of the gateway and of the identity provider (OpenID Connect RP-Initiated Logout 1.0).

use peat_gateway_api_types::SignedOutView;

use super::SignIn;
use crate::access::SignedIn;
use crate::{Call, Error, Reply};

impl SignIn {
    /// Revokes the caller's session, or all of them, and returns where the browser signs out of the provider. A
    /// failure of the provider is reported in the result, and doesn't keep the session alive.
    ///
    /// # Errors
    /// The errors common to all writes.
    pub async fn sign_out(
        &self,
        call: &Call,
        everywhere: bool,
    ) -> Result<Reply<SignedOutView>, Error> {
        // The ID token is stored with the session, so this comes first.
        let found = self.provider_logout_url(call).await;
        let view = SignedOutView {
            provider_logout_error: found.as_ref().err().map(|error| error.detail.clone()),
            provider_logout_url: found.ok().flatten(),
        };
        Ok(self.sessions.sign_out(call, everywhere).await?.map(|()| view))
    }

    async fn provider_logout_url(&self, call: &Call) -> Result<Option<String>, Error> {
        let Some(SignedIn::Person(person)) = call.caller.named().map(|named| &named.signed_in)
        else {
            return Ok(None);
        };
        let name = person.provider.to_string();
        let provider = self.providers.cache.for_people(&self.store.read_local().await?, &name)?;
        let Some(provider) = provider.filter(|provider| {
            provider
                .described
                .definition
                .protocol
                .oidc_settings()
                .is_some_and(|oidc| oidc.provider_logout)
        }) else {
            return Ok(None);
        };
        let id_token = self.providers.session_id_token(call).await;
        let return_to = format!("{}/_/login", self.providers.settings.public_url.get());
        let verifier = self.providers.verifier(&provider).await?;
        verifier.logout_url(id_token.as_deref().map(String::as_str), &return_to).await
    }
}
