//! Enrollment tokens: `peat_<token id>_<secret>`. The secret is shown once, and only its hash is stored.

use peat_gateway_crypto::{constant_time, random, sha256};
use peat_gateway_state::command::{CreateToken, DeleteToken, RevokeToken};
use peat_gateway_state::ids::{Hash32, MeshNodeId, TokenId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{EnrollmentToken, Tier, imported_token_hash, imported_token_id};
use peat_gateway_state::{Command, Outcome, query};
use zeroize::Zeroizing;

use super::FormationRef;
use crate::access::{Operation, Resource, authorize};
use crate::requests::unit_checks::{check_end, check_validity};
use crate::store::Store;
use crate::{Call, Error, Kind, Page, Reply, Snapshot, existing_organization, org_id, unexpected};

/// The prefix of every token, which lets secret scanners detect leaks in repositories and logs.
pub(super) const PREFIX: &str = "peat_";
/// Bytes of randomness in a secret.
const SECRET_BYTES: usize = 20;

/// Returns whether a string has the format of an enrollment token.
pub fn is_token(text: &str) -> bool {
    PresentedToken::parse(text).is_some()
}

/// The request to create an enrollment token.
#[derive(Clone, Debug)]
pub struct NewToken {
    /// The formation that the token admits devices to.
    pub app_id: String,
    /// A label that helps operators identify the token.
    pub label: String,
    /// Maximum number of keys that can be certified with the token.
    pub max_uses: Option<u32>,
    /// Unix time in ms at which the token expires.
    pub expires_at: Option<u64>,
    /// The tier of certificates issued with the token.
    pub tier: Tier,
    /// The permissions of certificates issued with the token, as the mesh protocol's bit mask.
    pub permissions: u8,
    /// The lifetime of certificates issued with the token, in ms.
    pub certificate_validity_ms: Option<u64>,
    /// The only node ID that the token enrolls.
    pub node_id: Option<String>,
}

/// A new token, with the secret that is shown only once.
pub struct CreatedToken {
    /// The token's stored record.
    pub token: EnrollmentToken,
    /// The token string for devices. `None` in the response to a retry, because it is never stored.
    pub secret: Option<Zeroizing<String>>,
}

/// A token as presented by a device.
pub(super) struct PresentedToken {
    pub(super) token_id: TokenId,
    pub(super) secret_hash: Hash32,
}

impl PresentedToken {
    /// Parses a token. Returns `None` unless the text is in this gateway's or the single-node gateway's format.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if let Some(secret_hash) = imported_token_hash(text.trim()) {
            return Some(Self { token_id: imported_token_id(&secret_hash), secret_hash });
        }
        let (token_id, secret) = text.trim().strip_prefix(PREFIX)?.split_once('_')?;
        let token_id = TokenId::parse(token_id).ok()?;
        Some(Self { token_id, secret_hash: hash(secret) })
    }
}

fn hash(secret: &str) -> Hash32 {
    Hash32(sha256::digest(secret.as_bytes()))
}

/// Manages enrollment tokens.
#[derive(Clone)]
pub struct EnrollmentTokens {
    store: Store,
}

impl EnrollmentTokens {
    pub(crate) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Creates a token. Only this response contains the secret.
    ///
    /// # Errors
    /// `organization_not_found`, `formation_not_found`, `invalid_token`, `implausible_value`, `quota_exceeded`.
    pub async fn create(
        &self,
        call: &Call,
        org: &str,
        new: NewToken,
    ) -> Result<Reply<CreatedToken>, Error> {
        authorize(&call.caller, Operation::CreateToken, Resource::Formation(org, &new.app_id))?;
        let FormationRef { org, app, .. } = FormationRef::parse(org, &new.app_id)?;
        check_end("/expires_at", new.expires_at)?;
        check_validity("/certificate_validity_ms", new.certificate_validity_ms)?;
        let token_id = TokenId::from_trusted(ulid::Ulid::generate().to_string());
        let mut random = Zeroizing::new([0; SECRET_BYTES]);
        random::fill(random.as_mut_slice()).map_err(|error| Error::internal(error.to_string()))?;
        let secret = Zeroizing::new(hex::encode(random.as_slice()));
        let secret_hash = hash(&secret);
        let command = Command::CreateToken(CreateToken {
            org_id: org,
            app_id: app,
            token_id: token_id.clone(),
            secret_hash,
            label: new.label,
            max_uses: new.max_uses,
            expires_at: new.expires_at,
            tier: new.tier,
            permissions: new.permissions,
            certificate_validity_ms: new.certificate_validity_ms,
            node_id: new.node_id.as_deref().map(super::new_node_id).transpose()?,
        });
        let reply = token(self.store.propose(call, command).await?)?;
        Ok(reply.map(|token| {
            let ours = token.secret_hash == secret_hash;
            let secret =
                ours.then(|| Zeroizing::new(format!("{PREFIX}{token_id}_{}", secret.as_str())));
            CreatedToken { token, secret }
        }))
    }

    /// Lists a formation's tokens without their secrets, ordered by ID, starting after `after`.
    ///
    /// # Errors
    /// `not_found` if the formation doesn't exist.
    pub async fn list(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<EnrollmentToken>>, Error> {
        let access = (call, Operation::ReadToken);
        let page = (after.map(TokenId::from_trusted), limit);
        self.store.page_of_formation(access, (org, app), page, query::tokens).await
    }

    /// Returns a token, without its secret.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn get(
        &self,
        call: &Call,
        org: &str,
        token: &str,
    ) -> Result<Reply<EnrollmentToken>, Error> {
        self.authorize_for_token(call, Operation::ReadToken, org, token).await?;
        let org = org_id(org)?;
        let token_id = token_id(token)?;
        let snapshot = self.store.read(call).await?;
        existing_organization(&snapshot, &org)?;
        let value = query::token(snapshot.reader(), &org, &token_id)?
            .ok_or_else(|| Error::not_found("token", token))?;
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Revokes a token, so that it admits no more devices. Enrolled devices keep their certificates.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn revoke(
        &self,
        call: &Call,
        org: &str,
        id: &str,
    ) -> Result<Reply<EnrollmentToken>, Error> {
        self.authorize_for_token(call, Operation::RevokeToken, org, id).await?;
        let command = RevokeToken { org_id: org_id(org)?, token_id: token_id(id)? };
        token(self.store.propose(call, Command::RevokeToken(command)).await?)
    }

    /// Deletes a token.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn delete(&self, call: &Call, org: &str, id: &str) -> Result<Reply<()>, Error> {
        self.authorize_for_token(call, Operation::DeleteToken, org, id).await?;
        let command = DeleteToken { org_id: org_id(org)?, token_id: token_id(id)? };
        let reply = self.store.propose(call, Command::DeleteToken(command)).await?;
        Ok(reply.map(|_| ()))
    }

    /// A token's path doesn't include a formation, so a formation-scoped role is checked against the stored
    /// token's formation.
    async fn authorize_for_token(
        &self,
        call: &Call,
        operation: Operation,
        org: &str,
        id: &str,
    ) -> Result<(), Error> {
        let own = call.caller.formations(operation, org);
        if !own.is_empty() {
            let token =
                query::token(self.store.read(call).await?.reader(), &org_id(org)?, &token_id(id)?)?;
            // Allow a missing token: either the result is "not found", or this is a retry of its deletion.
            if token.is_none_or(|token| own.contains(&token.app_id)) {
                return Ok(());
            }
        }
        authorize(&call.caller, operation, Resource::Organization(org))
    }
}

fn token_id(text: &str) -> Result<TokenId, Error> {
    TokenId::parse(text).map_err(|_| Error::not_found("token", text))
}

fn token(reply: Reply<Outcome>) -> Result<Reply<EnrollmentToken>, Error> {
    match reply.value {
        Outcome::Token(value) => Ok(Reply { value: *value, index: reply.index }),
        other => Err(unexpected(&other)),
    }
}

/// Looks up a presented token. The error doesn't reveal why a token is unusable.
pub(super) fn usable_token(
    snapshot: &Snapshot,
    scope: &FormationRef,
    presented: &str,
    now: u64,
) -> Result<EnrollmentToken, Error> {
    let token = match PresentedToken::parse(presented) {
        Some(presented) => query::token(snapshot.reader(), &scope.org, &presented.token_id)?
            .filter(|token| constant_time::equal(&token.secret_hash.0, &presented.secret_hash.0)),
        None => None,
    };
    token
        .filter(|token| token.app_id == scope.app && token.is_usable_at(now))
        .ok_or_else(token_rejected)
}

/// Rejects a device that presents another one's token. It has shown the secret, so it may learn whose that is.
pub(super) fn check_node_id(token: &EnrollmentToken, node: &MeshNodeId) -> Result<(), Error> {
    match &token.node_id {
        Some(only) if only != node => {
            let detail = format!(
                "the enrollment token is for the node ID '{only}', not '{node}'; use that node ID, or this device's own token"
            );
            Err(Error::new(Kind::Unauthenticated, code::TOKEN_REFUSED, detail))
        }
        _ => Ok(()),
    }
}

pub(super) fn token_rejected() -> Error {
    let detail = "the enrollment token is unknown, revoked, used up or expired; request a new one";
    Error::new(Kind::Unauthenticated, code::TOKEN_REFUSED, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_well_formed_tokens_are_parsed() {
        let presented = PresentedToken::parse("peat_01J9ZQ_abcdef").unwrap();
        assert_eq!(
            (presented.token_id.as_str(), presented.secret_hash),
            ("01J9ZQ", hash("abcdef"))
        );
        for other in
            ["", "peat_", "peat_x", "peat__", "peat_a b_c", "Bearer peat_a_b", "eyJhbGciOi.x.y"]
        {
            assert!(PresentedToken::parse(other).is_none(), "{other}");
        }
    }
}
