//! Enrollment with a credential from the organization's identity provider.
//!
//! ```text
//!   token, assertion, certificate or device code ──► provider's verifier ──► claims ──► first matching rule
//!                                                                                              │
//!              `apply`: provider enabled, rules unchanged, credential unused ◄── certificate ◄─┘
//! ```

use peat_gateway_api_types::statements::attestation_statement;
use peat_gateway_crypto::sha256;
use peat_gateway_identity::oidc::Token;
use peat_gateway_identity::{DeviceCode, PollResult, certificate};
use peat_gateway_state::command::Entitlement;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query;
use peat_gateway_state::record::{Attestation, EnrollmentPolicy, Formation, RuleGrant};
use rustls::pki_types::CertificateDer;

use super::rule_set::RuleInput;
use super::{Applicant, Enrollment, Evidence, FormationRef, ProviderCredentials, tokens};
use crate::providers::{DeviceProviders, Proof, VerifiedIdentity};
use crate::{Error, Kind, Reply, Snapshot};

/// Returns whether an applicant presents a credential that only an identity provider could have issued.
pub(super) fn has_provider_credential(applicant: &Applicant) -> bool {
    applicant.provider_credentials.shown.is_some()
        || applicant.token.as_ref().is_some_and(|token| !token.trim().starts_with(tokens::PREFIX))
}

/// Returns the credential for a provider to verify, or `None` if the enrollment doesn't rely on a provider.
pub(super) fn evidence(
    snapshot: &Snapshot,
    scope: &FormationRef,
    formation: &Formation,
    applicant: &Applicant,
) -> Result<Option<Evidence>, Error> {
    let ProviderCredentials { shown, incidental, .. } = &applicant.provider_credentials;
    let possible =
        match (formation.enrollment_policy, applicant.token.as_ref().map(|token| token.trim())) {
            (EnrollmentPolicy::Strict, _) => None,
            _ if shown.is_some() => return Ok(shown.clone()),
            // The gateway's own secrets, even mistyped ones, are never sent to a provider.
            (_, Some(token)) => {
                (!token.starts_with(tokens::PREFIX)).then(|| Evidence::Token(token.to_owned()))
            }
            (EnrollmentPolicy::Controlled, None) => incidental.clone(),
            (EnrollmentPolicy::Open, None) => None,
        };
    Ok(if possible.is_some() && query::has_provider(snapshot.reader(), &scope.org)? {
        possible
    } else {
        None
    })
}

impl Enrollment {
    /// Requests a device code from the organization's provider, for a person to approve elsewhere (RFC 8628).
    ///
    /// # Errors
    /// `not_found`, `policy_forbids`, `too_many_attempts`, `provider_unavailable`.
    pub async fn begin_device_code(
        &self,
        source: &str,
        ids: (&str, &str),
        idp_id: Option<&str>,
    ) -> Result<Reply<DeviceCode>, Error> {
        let (org, app) = ids;
        // This is unauthenticated and each code loads the provider, so codes are rate-limited like rejections.
        self.limiter.check(source, org)?;
        self.limiter.record_rejection(source, org);
        let scope = FormationRef::parse(org, app)?;
        let (formation, index) = {
            let snapshot = self.store.read_linearizable(0).await?;
            (scope.formation(&snapshot)?, snapshot.index())
        };
        if formation.enrollment_policy == EnrollmentPolicy::Strict {
            let detail = "this formation requires operator approval for each device: enroll without a device code";
            return Err(Error::new(Kind::Conflict, code::POLICY_FORBIDS, detail));
        }
        let among = DeviceProviders { org: &scope.org, idp_id, min_index: index };
        Ok(Reply { value: self.providers.begin_device_code(among).await?, index })
    }

    /// Resolves the identity in a credential, using the providers as of `min_index` or later. Only a device code
    /// can be pending.
    pub(super) async fn verify_evidence(
        &self,
        scope: &FormationRef,
        applicant: &Applicant,
        evidence: Evidence,
        min_index: u64,
    ) -> Result<PollResult<VerifiedIdentity>, Error> {
        let Applicant { org, app, key, node_id, provider_credentials, .. } = applicant;
        let among = DeviceProviders {
            org: &scope.org,
            idp_id: provider_credentials.idp_id.as_deref(),
            min_index,
        };
        let proof = match evidence {
            Evidence::DeviceCode(code) => {
                return self.providers.poll_device_code(among, &code).await;
            }
            Evidence::Token(token) => Proof::Token(token),
            Evidence::Assertion(assertion) => Proof::Assertion(assertion),
            Evidence::Handshake(chain) => Proof::Certificate(chain),
            Evidence::Certificate(chain, signature) => {
                let statement = attestation_statement(org, app, key, node_id);
                self.cpu_pool.run(move |_| verify_possession(chain, &statement, &signature)).await?
            }
        };
        self.providers.verify(among, &proof).await.map(PollResult::Done)
    }

    /// Returns whether an applicant presents a credential with a valid provider signature. Credentials that only
    /// the provider itself can validate don't count.
    pub(super) async fn has_signed_credential(&self, applicant: &Applicant) -> Result<bool, Error> {
        let scope = FormationRef::parse(&applicant.org, &applicant.app)?;
        let found = {
            let snapshot = self.store.read_local().await?;
            evidence(&snapshot, &scope, &scope.formation(&snapshot)?, applicant)?
        };
        match found {
            None | Some(Evidence::DeviceCode(_)) => Ok(false),
            Some(Evidence::Token(token))
                if Token::read(&token).is_none_or(|token| token.needs_introspection()) =>
            {
                Ok(false)
            }
            Some(evidence) => {
                let newest = self.store.read_linearizable(0).await?.index();
                Ok(self.verify_evidence(&scope, applicant, evidence, newest).await.is_ok())
            }
        }
    }

    /// Applies the admission rules. A denial doesn't reveal the rules to the device.
    pub(super) async fn apply_rules(
        &self,
        scope: &FormationRef,
        formation: &Formation,
        verified: VerifiedIdentity,
    ) -> Result<(RuleGrant, Entitlement), Error> {
        let VerifiedIdentity { provider, method, identity, .. } = verified;
        let rule_set = self.rule_sets.of(&self.store.read_local().await?, &scope.org)?;
        let input =
            RuleInput { app: &scope.app, idp_id: Some(&provider.id), claims: &identity.claims };
        let rule = rule_set.deciding(input).map_err(|why| {
            let detail = format!("'{}' can't enroll a device here, because {why}", identity.name);
            Error::new(Kind::Forbidden, "admission_denied", detail)
        })?;
        let rule = rule.map(|rule| &rule.stored);
        let Some((rule, allowance)) = rule.and_then(|rule| Some((rule, rule.terms.allows?))) else {
            let denied_by = rule.map(|rule| rule.id.id.as_str());
            tracing::info!(%provider, app = %scope.app, name = identity.name, denied_by, "the admission rules denied a device");
            let detail = format!(
                "the admission rules don't allow '{}' to enroll a device here; an administrator can see why with `rule simulate`",
                identity.name
            );
            return Err(Error::new(Kind::Forbidden, "admission_denied", detail));
        };
        // A machine gets a new token for each formation that it joins, but uses the same certificate for all.
        let proof_hash = Hash32(match method {
            "certificate" => {
                sha256::digest_parts([identity.proof_hash.as_slice(), formation.mesh_id.as_bytes()])
            }
            _ => identity.proof_hash,
        });
        let attestation = Box::new(Attestation {
            idp_id: provider.id,
            name: identity.name,
            method: method.to_owned(),
            proof_hash,
            rule_id: rule.id.id.clone(),
        });
        let proof_ends_at = identity.valid_until_ms;
        let rules_revision = rule_set.revision;
        Ok((allowance, Entitlement::Provider { attestation, proof_ends_at, rules_revision }))
    }
}

fn verify_possession(
    chain: Vec<CertificateDer<'static>>,
    statement: &str,
    signature: &[u8],
) -> Result<Proof, Error> {
    let rejected = |why: String| Error::new(Kind::Unauthenticated, "proof_refused", why);
    let holder =
        chain.first().ok_or_else(|| rejected("the certificate chain is empty".to_owned()))?;
    certificate::check_possession(holder, statement, signature)
        .map_err(|error| rejected(error.to_string()))?;
    Ok(Proof::Certificate(chain))
}
