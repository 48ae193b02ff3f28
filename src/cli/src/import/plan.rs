//! Decides what each row needs, from the formation's tokens and certificates and the results of earlier runs.

use std::collections::{HashMap, HashSet};

use peat_gateway_api_types::{CertificateView, Rights, TokenView};
use peat_gateway_client::{Client, Error, requests};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::record::TOKENS_PER_FORMATION_MAX;

use super::devices::{Device, LABEL_PREFIX, Request};
use super::results::{Entry, PENDING};

/// How far the gateway backdates a certificate's `issued_at`, in ms, because a device's clock may be slow.
const BACKDATED_MS: u64 = 60_000;
/// The default lifetime of an enrolled device's token, in ms. The device renews with its own key and never spends it.
const REPAIR_TOKEN_LIFETIME_MS: u64 = 7 * 86_400_000;

/// What to do for one row.
pub(super) enum Action<'a> {
    /// Delete these unused tokens of the device, and create a new one. `expires_at` applies without `--expires-in`.
    CreateToken { request: &'a Request, obsolete: Vec<String>, expires_at: Option<u64> },
    /// Issue a certificate for the row's key.
    IssueCertificate(&'a Request),
    /// The device already has the requested certificate.
    KeepCertificate(Box<CertificateView>),
    /// Change nothing, and report this status and detail.
    Skip(&'static str, String),
    /// The row conflicts with the formation's state.
    Conflict(String),
    /// The row is invalid.
    Invalid(String),
}

/// The formation's state at the start of the run.
pub(super) struct Planner {
    /// Tokens by label.
    tokens: HashMap<String, Vec<TokenView>>,
    /// The number of tokens after the actions that were planned so far.
    token_count: usize,
    /// Certificates by node ID.
    certificates: HashMap<String, CertificateView>,
    /// Node IDs by public key.
    key_owners: HashMap<String, String>,
    revoked_keys: HashSet<String>,
    /// The devices that have or will get a usable token or a certificate from this import or an earlier one.
    expected: HashSet<String>,
    /// With `replace`, the devices that haven't connected since a rotation ended their credentials.
    locked_out: HashSet<String>,
    replace: bool,
    /// Whether an unused token is left alone even if it isn't in the results file, or has other settings.
    pub(super) accepts_any_token: bool,
    now: u64,
}

impl Planner {
    /// Reads the formation's state. With `replace`, rows replace the credentials that they conflict with.
    ///
    /// # Errors
    /// A request failed.
    pub(super) async fn fetch(
        client: &Client,
        org: &str,
        formation: &str,
        replace: bool,
    ) -> Result<Self, Error> {
        let listed = client.list(requests::list_tokens(org, formation)).await?.decode()?;
        let issued = client.list(requests::list_certificates(org, formation)).await?.decode()?;
        let revoked = client.list(requests::list_revocations(org, formation)).await?.decode()?;
        let token_count = listed.len();
        let now = unix_ms();
        let usable = listed.iter().filter(|token| {
            !token.revoked && token.uses == 0 && token.expires_at.is_none_or(|time| time > now)
        });
        let expected: HashSet<String> = usable
            .filter_map(|token| token.label.strip_prefix(LABEL_PREFIX).map(str::to_owned))
            .collect();
        let mut tokens: HashMap<String, Vec<TokenView>> = HashMap::new();
        for token in listed {
            tokens.entry(token.label.clone()).or_default().push(token);
        }
        let issued = issued.into_iter().filter(|certificate| !certificate.revoked);
        let certificates: HashMap<_, _> = issued.map(|one| (one.node_id.clone(), one)).collect();
        let owners = certificates.values().map(|one| (one.public_key.clone(), one.node_id.clone()));
        Ok(Self {
            tokens,
            token_count,
            key_owners: owners.collect(),
            certificates,
            revoked_keys: revoked.into_iter().map(|revocation| revocation.public_key).collect(),
            expected,
            locked_out: if replace {
                locked_out(client, org, formation).await?
            } else {
                HashSet::new()
            },
            replace,
            accepts_any_token: false,
            now,
        })
    }

    /// Returns the action for a row. `earlier` is the device's row in the results file.
    pub(super) fn plan<'a>(&mut self, device: &'a Device, earlier: Option<&Entry>) -> Action<'a> {
        let action = match &device.request {
            Err(why) => Action::Invalid(why.clone()),
            Ok(request) => match &request.public_key {
                Some(key) => self.plan_certificate(&device.name, key, request),
                None => self.plan_token(device, request, earlier),
            },
        };
        if matches!(action, Action::CreateToken { .. } | Action::IssueCertificate(_)) {
            self.expected.insert(device.name.clone());
        }
        action
    }

    /// Returns the number of imported devices, including those planned so far, that have no valid certificate yet.
    pub(super) fn newcomers(&self) -> usize {
        self.expected.iter().filter(|name| !self.is_enrolled(name)).count()
    }

    fn is_enrolled(&self, name: &str) -> bool {
        self.certificates.get(name).is_some_and(|one| !self.is_past(one.valid_until))
    }

    fn plan_certificate<'a>(&self, name: &str, key: &str, request: &'a Request) -> Action<'a> {
        if self.revoked_keys.contains(key) {
            return Action::Conflict("the public key is revoked; give the device a new key".into());
        }
        if let Some(owner) = self.key_owners.get(key).filter(|owner| *owner != name) {
            return Action::Conflict(format!("the public key belongs to the device {owner:?}"));
        }
        match self.certificates.get(name) {
            Some(existing) if existing.public_key != key => Action::Conflict(
                "the name belongs to another key; revoke its certificate, or change the name"
                    .into(),
            ),
            Some(existing) if !self.is_past(existing.valid_until) => {
                let span =
                    existing.valid_until.map_or(0, |end| end.saturating_sub(existing.issued_at));
                let validity = span.saturating_sub(BACKDATED_MS);
                if same_rights(&existing.rights, &request.rights)
                    && request.certificate_validity_ms.is_none_or(|wanted| wanted == validity)
                {
                    Action::KeepCertificate(Box::new(existing.clone()))
                } else if self.replace {
                    Action::IssueCertificate(request)
                } else {
                    let why =
                        "the device's certificate has other settings; pass --replace to reissue it";
                    Action::Conflict(why.into())
                }
            }
            _ => Action::IssueCertificate(request),
        }
    }

    fn plan_token<'a>(
        &mut self,
        device: &Device,
        request: &'a Request,
        earlier: Option<&Entry>,
    ) -> Action<'a> {
        let is_enrolled = self.is_enrolled(&device.name);
        if is_enrolled && !self.locked_out.contains(&device.name) {
            return Action::Skip("enrolled", "the device has a valid certificate".into());
        }
        let mut tokens = self.tokens.remove(&device.label()).unwrap_or_default();
        if is_enrolled {
            // Its certificate isn't revoked, so it lacks only a join string with the gateway's new endpoint ID.
            tokens.retain(|token| !token.revoked && token.uses == 0);
        }
        // Importing the list again must not readmit a device that an operator has locked out.
        if let Some(spent) = tokens.iter().find(|token| token.revoked || token.uses > 0) {
            let status = if spent.revoked { "revoked" } else { "used" };
            return Action::Skip(
                status,
                format!("delete token {} to get a new one", spent.token_id),
            );
        }
        let saved = earlier.map(|entry| &entry.credential).filter(|saved| !saved.token.is_empty());
        let is_saved = |token: &TokenView| saved.is_some_and(|one| one.token_id == token.token_id);
        let usable = tokens.iter().filter(|token| !self.is_past(token.expires_at));
        if let Some(token) = usable.max_by_key(|token| is_saved(token)) {
            let matches = same_rights(&token.rights, &request.rights)
                && token.certificate_validity_ms == request.certificate_validity_ms;
            if is_saved(token) && matches {
                return Action::Skip("unchanged", String::new());
            }
            // Any other token may already be on its way to the device, so only the user can decide to replace it.
            let was_interrupted = earlier.is_some_and(|entry| entry.status == PENDING);
            if !was_interrupted && !self.replace {
                if self.accepts_any_token {
                    return Action::Skip("unchanged", String::new());
                }
                let id = &token.token_id;
                return Action::Conflict(if is_saved(token) {
                    format!("token {id} has other settings; pass --replace to replace it")
                } else {
                    format!(
                        "an earlier import created token {id}; pass its --results file, or --replace to replace the token"
                    )
                });
            }
        }
        let count = self.token_count - tokens.len() + 1;
        if count > TOKENS_PER_FORMATION_MAX as usize {
            return Action::Conflict(format!(
                "a formation can have at most {TOKENS_PER_FORMATION_MAX} tokens; delete used ones and import again"
            ));
        }
        self.token_count = count;
        let obsolete = tokens.into_iter().map(|token| token.token_id).collect();
        let expires_at = is_enrolled.then_some(self.now + REPAIR_TOKEN_LIFETIME_MS);
        Action::CreateToken { request, obsolete, expires_at }
    }

    fn is_past(&self, time: Option<u64>) -> bool {
        time.is_some_and(|time| time <= self.now)
    }
}

async fn locked_out(client: &Client, org: &str, formation: &str) -> Result<HashSet<String>, Error> {
    let rotation = client.call(requests::get_rotation(org, formation)).await?;
    let waiting = rotation.devices.into_iter().filter(|device| device.renews && !device.moved);
    Ok(waiting.filter(|_| !rotation.in_progress).filter_map(|device| device.node_id).collect())
}

fn same_rights(one: &Rights, other: &Rights) -> bool {
    (one.tier, one.permissions) == (other.tier, other.permissions)
}
