//! Resolves what the user typed, a name or an ID, to an ID.
//!
//! Text that has the form of an ID is used as it is. An ID therefore always wins over a name, and a script that passes
//! IDs needs no permission to list the records.

use peat_gateway_api_types::derived_names::{derived_name, sink_name};
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::query::OwnerQuery;
use peat_gateway_api_types::{
    ApiTokenView, BindingView, EnrollmentRequestView, FormationView, OpenSessionView,
    OrganizationView, ProviderView, RuleView, SinkView, TokenView,
};
use peat_gateway_client::{Request, requests};
use peat_gateway_host::saved_text::trim;
use peat_gateway_state::ids::{OrgId, ScopedId};
use serde_json::Value;

use crate::fields::{field, items};
use crate::hexadecimal::hexadecimal;
use crate::{Context, Exit, Failure, required_org, sink};

/// Length of a ULID, with which most generated IDs end.
const ULID_CHARACTERS: usize = 26;
/// Length of the hash with which a role binding's ID ends.
const BINDING_DIGITS: usize = 24;
/// Length of a device's key in hexadecimal.
const KEY_DIGITS: usize = 64;
/// Maximum number of characters of a label in a derived label, so that the result fits the limit of 256 bytes.
const LABEL_PREFIX_CHARACTERS_MAX: usize = 60;
/// Maximum number of records that a hint suggests. The listing command shows the rest.
const SUGGESTIONS_MAX: usize = 3;

/// A kind of record that has a name.
struct Kind {
    noun: &'static str,
    /// The command that lists the records.
    list: &'static str,
    /// JSON pointers to a record's ID and its name.
    id: &'static str,
    name: &'static str,
    derived: Option<DeriveName>,
    /// Describes a record in hints, for kinds whose names users may not have chosen.
    describe: Option<fn(&Value) -> String>,
}

/// Returns the name that `export` may write for a record, from its own name and its ID.
type DeriveName = fn(Option<&str>, &str) -> String;

macro_rules! kind {
    ($noun:literal, $list:literal, $view:ty: $id:ident, $($name:tt)+) => {
        Kind { noun: $noun, list: $list, id: field!($view: $id).pointer(), name: field!($view: $($name)+).pointer(), derived: None, describe: None }
    };
}

impl Kind {
    /// Returns the ID of the record that has this ID, or else this name, or else this name in another letter case,
    /// or else this derived name.
    fn pick(&self, text: &str, records: &[Value]) -> Result<String, Failure> {
        let Self { noun, list, id, name, derived, .. } = *self;
        let text = trim(text);
        let lowercase = text.to_lowercase();
        let matching = |pointer: &str, matches: &dyn Fn(&str) -> bool| -> Vec<&str> {
            let found = records.iter().filter(|record| {
                record.pointer(pointer).and_then(Value::as_str).is_some_and(matches)
            });
            found.filter_map(|record| record.pointer(id)?.as_str()).collect()
        };
        let by_derived_name = records.iter().filter_map(|record| {
            let own = record.pointer(name).and_then(Value::as_str);
            let id = record.pointer(id)?.as_str()?;
            let derive = derived?;
            (derive(own, id).to_lowercase() == lowercase).then_some(id)
        });
        let candidates = [
            matching(id, &|found| found == text),
            matching(name, &|found| found == text),
            matching(name, &|found| found.to_lowercase() == lowercase),
            by_derived_name.collect(),
        ];
        // An unset shell variable must not select a record without a name.
        match candidates.iter().find(|ids| !ids.is_empty() && !text.is_empty()).map(Vec::as_slice) {
            Some([only]) => Ok((*only).to_owned()),
            Some(several) => Err(Failure::new(
                Exit::Rejected,
                format!(
                    "several {noun}s are named {text:?}; specify one by ID: {}",
                    replace_invisible(&several.join(", "))
                ),
            )),
            None => Err(Failure::new(
                Exit::NotFound,
                format!(
                    "no {noun} has the name or ID {text:?}; {}see `peat-gateway {list}`",
                    self.hint(&lowercase, records)
                ),
            )),
        }
    }

    /// Suggests the records whose description contains the text, such as a sink that writes to a file of that name.
    fn hint(&self, lowercase: &str, records: &[Value]) -> String {
        let Some(describe) = self.describe else { return String::new() };
        let described = records.iter().map(describe);
        let similar = described.filter(|one| one.to_lowercase().contains(lowercase));
        let similar = Vec::from_iter(similar.take(SUGGESTIONS_MAX));
        if similar.is_empty() || lowercase.is_empty() {
            return String::new();
        }
        format!("did you mean {}? Otherwise, ", replace_invisible(&similar.join(" or ")))
    }
}

/// Returns the label that `export` writes for a rule whose own is blank or not unique.
pub(crate) fn derived_rule_label(label: Option<&str>, rule_id: &str) -> String {
    let label = label.filter(|label| !label.trim().is_empty()).unwrap_or("rule");
    let prefix: String = label.chars().take(LABEL_PREFIX_CHARACTERS_MAX).collect();
    derived_name(&prefix, rule_id)
}

fn ends_with_ulid(text: &str) -> bool {
    let digits =
        text.bytes().rev().take_while(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
    digits.count() >= ULID_CHARACTERS
}

impl Context {
    /// Returns the ID of the organization that a command requires: the specified one, or else the context's.
    ///
    /// # Errors
    /// There is neither, or the text is no organization's display name.
    pub async fn org(&self, specified: Option<String>) -> Result<String, Failure> {
        let org = self.optional_org(specified).await?.or_else(|| self.default_org.clone());
        required_org(org.as_deref()).map(str::to_owned)
    }

    /// Like [`Context::org`], for a command that addresses the platform or all organizations if none is specified.
    /// The context's organization doesn't apply, because nothing else could select them.
    pub(crate) async fn optional_org(
        &self,
        specified: Option<String>,
    ) -> Result<Option<String>, Failure> {
        match specified {
            Some(text) if OrgId::parse(&text).is_err() => {
                let kind =
                    kind!("organization", "org list", OrganizationView: org_id, display_name);
                self.find(kind, &text, requests::list_organizations()).await.map(Some)
            }
            id => Ok(id),
        }
    }

    /// Like [`Context::optional_org`], but a formation is in the context's organization unless another is specified.
    pub(crate) async fn org_of(
        &self,
        specified: Option<String>,
        formation: Option<&str>,
    ) -> Result<Option<String>, Failure> {
        let org = self.optional_org(specified).await?;
        Ok(org.or_else(|| formation.and_then(|_| self.default_org.clone())))
    }

    /// Fails unless the organization exists, if there is one. This is for requests that don't send it to the gateway.
    pub(crate) async fn check_org(&self, org: Option<&str>) -> Result<(), Failure> {
        if let Some(org) = org {
            self.client.send(requests::get_organization(org)).await?;
        }
        Ok(())
    }

    /// Like [`Context::check_formation`], for records that outlive their formation.
    pub(crate) async fn warn_unless_formation_exists(
        &self,
        org: &str,
        formation: &str,
    ) -> Result<(), Failure> {
        match self.check_formation(org, formation).await {
            Err(failure) if failure.exit() == Exit::NotFound => {
                self.check_org(Some(org)).await?;
                eprintln!(
                    "warning: there is no formation '{}'; this selects only what a deleted one has left",
                    replace_invisible(formation)
                );
                Ok(())
            }
            checked => checked,
        }
    }

    /// Fails unless the formation exists, so that a typo in a filter doesn't pass for an empty result.
    pub(crate) async fn check_formation(&self, org: &str, formation: &str) -> Result<(), Failure> {
        self.client.send(requests::get_formation(org, formation)).await?;
        Ok(())
    }

    pub(crate) async fn sink_id(&self, org: &str, text: &str) -> Result<String, Failure> {
        let mut kind = kind!("sink", "sink list", SinkView: sink_id, name);
        kind.derived = Some(sink_name);
        kind.describe = Some(sink::describe);
        self.find_unless_id(kind, text, requests::list_sinks(org)).await
    }

    pub(crate) async fn rule_id(&self, org: &str, text: &str) -> Result<String, Failure> {
        let mut kind = kind!("rule", "rule list", RuleView: rule_id, label);
        kind.derived = Some(derived_rule_label);
        self.find_unless_id(kind, text, requests::list_rules(org)).await
    }

    pub(crate) async fn api_token_id(
        &self,
        org_id: Option<String>,
        text: &str,
    ) -> Result<String, Failure> {
        self.check_org(org_id.as_deref().filter(|_| ends_with_ulid(text))).await?;
        let kind = kind!("API token", "api-token list", ApiTokenView: api_token_id, name);
        self.find_unless_id(kind, text, requests::list_api_tokens().query(&OwnerQuery { org_id }))
            .await
    }

    pub(crate) async fn session_id(
        &self,
        org_id: Option<String>,
        text: &str,
    ) -> Result<String, Failure> {
        self.check_org(org_id.as_deref().filter(|_| ends_with_ulid(text))).await?;
        let kind =
            kind!("session", "session list", OpenSessionView: session_id, (holder).principal);
        self.find_unless_id(kind, text, requests::list_sessions().query(&OwnerQuery { org_id }))
            .await
    }

    pub(crate) async fn binding_id(
        &self,
        org_id: Option<String>,
        text: &str,
    ) -> Result<String, Failure> {
        if text.bytes().rev().take_while(u8::is_ascii_hexdigit).count() >= BINDING_DIGITS {
            self.check_org(org_id.as_deref()).await?;
            return Ok(text.to_owned());
        }
        let kind = kind!("role binding", "role bindings", BindingView: binding_id, subject.name);
        self.find(kind, text, requests::list_bindings().query(&OwnerQuery { org_id })).await
    }

    pub(crate) async fn provider_id(
        &self,
        org: Option<&str>,
        text: &str,
    ) -> Result<String, Failure> {
        if ScopedId::parse(text).is_ok() {
            return Ok(text.to_owned());
        }
        let kind = kind!("provider", "idp list", ProviderView: idp_id, display_name);
        self.find(
            kind,
            text,
            org.map_or_else(requests::list_providers_of_platform, requests::list_providers),
        )
        .await
    }

    /// Like [`Context::provider_id`], for requests that take `ORG:ID`. An ID is returned as it is.
    pub(crate) async fn scoped_provider_id(
        &self,
        org: Option<&str>,
        text: &str,
    ) -> Result<String, Failure> {
        let id = self.provider_id(org, text).await?;
        Ok(match org {
            Some(org) if ScopedId::parse(text).is_err() => format!("{org}:{id}"),
            _ => id,
        })
    }

    /// Returns the key of the enrollment request with this key or node ID.
    pub(crate) async fn requested_key(
        &self,
        org: &str,
        formation: &str,
        text: &str,
    ) -> Result<String, Failure> {
        if let Some(key) = hexadecimal(text).ok().filter(|key| key.len() == KEY_DIGITS) {
            return Ok(key);
        }
        let kind = kind!("enrollment request", "enrollment list", EnrollmentRequestView: public_key, node_id);
        self.find(kind, text, requests::list_enrollment_requests(org, formation)).await
    }

    /// Returns the ID of the enrollment token with this ID or label, in one formation or in any.
    pub(crate) async fn token_id(
        &self,
        org: &str,
        formation: Option<String>,
        text: &str,
    ) -> Result<String, Failure> {
        let formations = match formation {
            Some(formation) => vec![formation],
            None if ends_with_ulid(text) => return Ok(text.to_owned()),
            None => {
                let all = self.client.list(requests::list_formations(org)).await?;
                items(all.json())
                    .iter()
                    .filter_map(|one| field!(FormationView: app_id).decode(one))
                    .collect()
            }
        };
        let mut tokens = Vec::new();
        for formation in formations {
            tokens.extend_from_slice(items(
                self.client.list(requests::list_tokens(org, formation)).await?.json(),
            ));
        }
        kind!("token", "token list", TokenView: token_id, label).pick(text, &tokens)
    }

    async fn find_unless_id<T>(
        &self,
        kind: Kind,
        text: &str,
        list: Request<Vec<T>>,
    ) -> Result<String, Failure> {
        if ends_with_ulid(text) { Ok(text.to_owned()) } else { self.find(kind, text, list).await }
    }

    async fn find<T>(
        &self,
        kind: Kind,
        text: &str,
        list: Request<Vec<T>>,
    ) -> Result<String, Failure> {
        kind.pick(text, items(self.client.list(list).await?.json()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn id_wins_over_name_and_exact_name_over_letter_case() {
        let records = [("a", "b"), ("b", "Hook"), ("c", "hook"), ("d", ""), ("e", "Größe")]
            .map(|(id, name)| json!({"sink_id": id, "name": name}));
        let pick = |text| kind!("sink", "sink list", SinkView: sink_id, name).pick(text, &records);
        for (text, id) in [("b", "b"), ("hook", "c"), (" Hook ", "b"), ("GRÖßE", "e")] {
            assert_eq!(pick(text).unwrap(), id, "{text}");
        }
        assert!(pick("HOOK").unwrap_err().message().ends_with("by ID: b, c"));
        assert_eq!(pick("").unwrap_err().exit(), Exit::NotFound);
    }
}
