//! Combines stored credentials with those of a request, for sinks, audit forwarding and notifiers. Only the gateway
//! can do that, because clients can't read credentials.

use peat_gateway_cdc::sinks::credentials::{SecretText, SinkCredentials};
use peat_gateway_cdc::sinks::{Settings, Target};

use crate::Error;

/// A destination's stored credentials, with the settings that they were stored for.
pub(crate) struct StoredCredentials<'s> {
    pub(crate) credentials: &'s SinkCredentials,
    pub(crate) settings: &'s Settings,
}

impl StoredCredentials<'_> {
    /// Returns the credentials for the `new` settings: the `given` ones, and the stored ones that `names` lists. A
    /// webhook keeps its signing secret in any case.
    ///
    /// # Errors
    /// `invalid_credentials` if a name isn't stored; `credentials_required` if a stored secret would be sent to another
    /// address.
    pub(crate) fn keep(
        &self,
        names: &[String],
        given: Option<SinkCredentials>,
        new: &Settings,
    ) -> Result<SinkCredentials, Error> {
        let stored_names = self.credentials.names();
        // Ignoring a misspelled name would delete the secret that was meant.
        if !names.iter().all(|name| stored_names.contains(&name.as_str())) {
            let stored = stored_names.join(", ");
            let detail = format!("keep_credentials can only name stored credentials: [{stored}]");
            return Err(Error::field("invalid_credentials", "/keep_credentials", detail));
        }
        let is_listed = |name: &str| names.iter().any(|listed| listed == name);
        let mut merged = given.unwrap_or_default();
        let SinkCredentials {
            signing_secrets,
            bearer_token,
            headers,
            user,
            password,
            token,
            creds,
            ca,
            client_certificate,
            client_key,
            hash_key,
        } = self.credentials;

        // The secrets that the destination receives, and that the request doesn't provide.
        let mut transmitted = Vec::new();
        for (name, stored, field) in [
            ("bearer_token", bearer_token, &mut merged.bearer_token),
            ("user", user, &mut merged.user),
            ("password", password, &mut merged.password),
            ("token", token, &mut merged.token),
            ("creds", creds, &mut merged.creds),
            ("client_certificate", client_certificate, &mut merged.client_certificate),
            ("client_key", client_key, &mut merged.client_key),
        ] {
            if field.is_none() && is_listed(name) {
                field.clone_from(stored);
                transmitted.push(name);
            }
        }
        if merged.headers.is_empty() && is_listed("headers") {
            merged.headers.clone_from(headers);
            transmitted.push("headers");
        }
        for (name, stored, field) in
            [("ca", ca, &mut merged.ca), ("hash_key", hash_key, &mut merged.hash_key)]
        {
            if field.is_none() && is_listed(name) {
                field.clone_from(stored);
            }
        }
        let signs = new.kind().credential_fields().contains(&"signing_secret");
        let keeps_signing_secret = signs || is_listed("signing_secret");
        if merged.signing_secrets.is_empty() && keeps_signing_secret {
            merged.signing_secrets.extend(signing_secrets.first().cloned());
        }
        if merged.signing_secrets.len() == 1 && is_listed("previous_signing_secret") {
            merged.signing_secrets.extend(signing_secrets.get(1).cloned());
        }

        // Otherwise someone who can edit the destination but doesn't know its token could have the token sent to their
        // own server.
        if !transmitted.is_empty() && !self.has_address_of(new, merged.ca.as_ref()) {
            let detail = format!(
                "the update changes the destination's address or how it connects, and stored credentials are never \
                 sent to a new one: provide these again, or remove them: {}",
                transmitted.join(", ")
            );
            return Err(Error::field("credentials_required", "/credentials", detail));
        }
        Ok(merged)
    }

    /// Whether new settings with this CA lead to the recipient that the credentials were stored for.
    fn has_address_of(&self, new: &Settings, ca: Option<&SecretText>) -> bool {
        let has_same_url = match (&self.settings.target, &new.target) {
            // The paths of a hosted service belong to different customers.
            (Target::Webhook(old), Target::Webhook(new)) => old.url == new.url,
            _ => true,
        };
        has_same_url
            && new.uses_only_servers_of(self.settings)
            && ca == self.credentials.ca.as_ref()
    }
}

#[cfg(test)]
mod tests {

    use serde_json::{Map, Value, json};

    use super::*;
    use crate::sinks::sink_credentials;

    const NEVER_SENT: [&str; 4] = ["signing_secret", "previous_signing_secret", "ca", "hash_key"];

    fn webhook(url: &str) -> Settings {
        let sink_type: peat_gateway_api_types::SinkType =
            serde_json::from_value(json!({ "Webhook": { "url": url } })).unwrap();
        sink_type.into()
    }

    /// Returns credentials in which each field's value is its name with the prefix that `prefix_of` returns.
    fn credentials(
        names: &[&'static str],
        prefix_of: impl Fn(&str) -> Option<&'static str>,
    ) -> SinkCredentials {
        let mut fields = Map::new();
        for name in names {
            let Some(prefix) = prefix_of(name) else { continue };
            let text = json!(format!("{prefix} {name}"));
            let value = if *name == "headers" { json!({ "x-key": text }) } else { text };
            fields.insert((*name).to_owned(), value);
        }
        sink_credentials(serde_json::from_value(Value::Object(fields)).unwrap())
    }

    #[test]
    fn every_listed_credential_is_kept_but_never_for_another_recipient() {
        let mut all = NEVER_SENT.to_vec();
        all.extend(["bearer_token", "headers", "user", "password", "token", "creds"]);
        all.extend(["client_certificate", "client_key"]);
        let old = webhook("https://a.example/in");
        let stored = credentials(&all, |_| Some("old"));
        let stored = StoredCredentials { credentials: &stored, settings: &old };
        let others = ["https://b.example/in", "http://a.example/in", "https://a.example/other"];
        // Every subset is listed, and is combined with each of these.
        for subset in 0..1_u32 << all.len() {
            let listed = all.iter().enumerate().filter(|(at, _)| subset & (1 << at) != 0);
            let names: Vec<String> = listed.map(|(_, name)| (*name).to_owned()).collect();
            let is_listed = |name: &str| names.iter().any(|listed| listed == name);
            for provided in ["signing_secret", "password", "ca"] {
                let given = credentials(&all, |name| (name == provided).then_some("new"));
                let expected = credentials(&all, |name| {
                    if name == provided {
                        Some("new")
                    } else {
                        (is_listed(name) || name == "signing_secret").then_some("old")
                    }
                });
                let transmits =
                    names.iter().any(|name| name != provided && !NEVER_SENT.contains(&&**name));
                let has_same_ca = is_listed("ca") && provided != "ca";
                for url in others.into_iter().chain(["https://a.example/in"]) {
                    let result = stored.keep(&names, Some(given.clone()), &webhook(url));
                    let is_redirected = others.contains(&url) || !has_same_ca;
                    if transmits && is_redirected {
                        assert_eq!(result.unwrap_err().code, "credentials_required");
                    } else {
                        assert!(result.unwrap() == expected, "{names:?} {provided} {url}");
                    }
                }
            }
        }
    }

    #[test]
    fn misspelled_name_is_rejected() {
        let settings = webhook("https://a.example/in");
        let stored = credentials(&["bearer_token"], |_| Some("old"));
        let stored = StoredCredentials { credentials: &stored, settings: &settings };
        let error = stored.keep(&["bearer".to_owned()], None, &settings).unwrap_err();
        assert!(error.detail.contains("[bearer_token]"), "{error:?}");
    }
}
