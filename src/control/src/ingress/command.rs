//! The payloads of the seven commands, and the service calls that they stand for.

use crate::enrollment::certificates::RevocationRequest;
use crate::{Call, Error, Kind as ErrorKind, Service};
use peat_gateway_api_types::FormationSpec;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{
    Certificate, EnrollmentPolicy, FormationStatus, IngressCommand, IngressFailure,
};
use serde_json::{Map, Value};

use crate::ingress::subject::{Address, KINDS, Kind, ORGANIZATION};

/// Maximum size in bytes of a payload. A larger one becomes a dead letter without its payload.
pub(super) const PAYLOAD_BYTES_MAX: usize = 64 << 10;
/// Maximum size in bytes of a payload after the values of ignored fields are removed.
const STORED_BYTES_MAX: usize = 4 << 10;
/// Replaces the value of an ignored field, which may be a secret.
const NOT_STORED: &str = "[not stored]";
/// Number of certificates that are read at a time while searching for one.
const CERTIFICATES_PER_PAGE: usize = 500;

/// Returns the fields that a kind reads. `bearer_token` isn't one: without a key there is nothing to admit.
fn fields(kind: Option<Kind>) -> &'static [&'static str] {
    match kind {
        Some(Kind::CreateFormation) => &["app_id", "enrollment_policy"],
        Some(Kind::SuspendFormation | Kind::DestroyFormation) => &["app_id"],
        Some(Kind::RefreshClaims) => &["idp_id"],
        Some(Kind::EnrollPeer) => &["peer_id", "display_name"],
        Some(Kind::RevokePeer) => &["peer_id", "reason"],
        Some(Kind::RevokeCertificate) => &["certificate_id", "reason"],
        None => &[],
    }
}

/// Returns the form of a payload that may be stored: a JSON object without the values of ignored fields.
pub(super) fn redact(kind: Option<Kind>, payload: &[u8]) -> Result<String, IngressFailure> {
    let failure = |code: &str, detail| IngressFailure { code: code.to_owned(), detail };
    let too_large = |max| failure("too_large", format!("the payload exceeds {max} bytes"));
    if payload.len() > PAYLOAD_BYTES_MAX {
        return Err(too_large(PAYLOAD_BYTES_MAX));
    }
    let payload = payload.strip_prefix("\u{feff}".as_bytes()).unwrap_or(payload).trim_ascii();
    let parsed = if payload.is_empty() { Ok(Map::new()) } else { serde_json::from_slice(payload) };
    // The parser's message may quote the payload.
    let mut object: Map<String, Value> = parsed.map_err(|error| {
        let line = error.line();
        let column = error.column();
        let detail = format!("the payload is not a JSON object (line {line}, column {column})");
        failure("invalid_body", detail)
    })?;
    for (name, value) in &mut object {
        if !fields(kind).contains(&name.as_str()) && !value.is_null() {
            *value = NOT_STORED.into();
        } else if value.is_array() || value.is_object() {
            *value = Map::new().into();
        }
    }
    let stored = Value::Object(object).to_string();
    if stored.len() > STORED_BYTES_MAX { Err(too_large(STORED_BYTES_MAX)) } else { Ok(stored) }
}

/// Returns the fields of a stored payload that have no effect.
pub(super) fn ignored_fields(kind: Option<Kind>, payload: &str) -> Vec<String> {
    let object: Map<String, Value> = serde_json::from_str(payload).unwrap_or_default();
    let given = object.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, _)| name);
    given.filter(|name| !fields(kind).contains(&name.as_str())).collect()
}

struct Payload(Map<String, Value>);

impl Payload {
    fn optional(&self, name: &str) -> Result<Option<String>, Error> {
        match self.0.get(name) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            // The API returns serials as numbers.
            Some(Value::Number(serial)) if name == "certificate_id" => Ok(Some(serial.to_string())),
            Some(_) => Err(invalid(format!("`{name}` must be a string"))),
        }
    }

    fn required(&self, name: &str) -> Result<String, Error> {
        self.optional(name)?.ok_or_else(|| invalid(format!("the payload has no `{name}`")))
    }

    fn policy(&self) -> Result<EnrollmentPolicy, Error> {
        match self.required("enrollment_policy")?.trim().to_ascii_lowercase().as_str() {
            "open" => Ok(EnrollmentPolicy::Open),
            "controlled" => Ok(EnrollmentPolicy::Controlled),
            "strict" => Ok(EnrollmentPolicy::Strict),
            _ => Err(invalid("`enrollment_policy` must be Open, Controlled or Strict".to_owned())),
        }
    }
}

fn invalid(detail: String) -> Error {
    Error::new(ErrorKind::Invalid, "invalid_body", detail)
}

/// Returns the kind of a command whose subject is valid.
fn kind_of(org: &OrgId, address: Address<'_>) -> Result<Kind, Error> {
    let unknown = |detail| Error::new(ErrorKind::Invalid, "unknown_command", detail);
    let kind = address.kind().ok_or_else(|| {
        let names = KINDS.map(|(_, name)| name).join(", ");
        unknown(format!("there is no command '{}'; use one of {names}", address.name))
    })?;
    if kind.is_in_formation() == (address.app == ORGANIZATION) {
        let app = if kind.is_in_formation() { "{app_id}" } else { ORGANIZATION };
        let subject = Address { app, ..address }.command(org);
        return Err(unknown(format!("this command must be sent to {subject}")));
    }
    Ok(kind)
}

/// Runs a queued command, and returns the log index at which it took effect.
pub(super) async fn run(
    service: &Service,
    org_id: &OrgId,
    queued: &IngressCommand,
) -> Result<u64, Error> {
    let address = Address::of(&queued.message.subject);
    let kind = kind_of(org_id, address)?;
    let org = org_id.as_str();
    let app = address.app;
    let payload = serde_json::from_str(&queued.message.payload).map(Payload).map_err(|_| {
        invalid("the payload was invalid and wasn't stored; publish the command again".to_owned())
    })?;
    let mut call = service.ingress.call(org_id, queued.id)?;
    let formations = &service.formations;
    Ok(match kind {
        Kind::CreateFormation => {
            let mut new = FormationSpec::default();
            new.app_id = Some(payload.required("app_id")?);
            new.enrollment_policy = Some(payload.policy()?.into());
            Box::pin(formations.create(&call, org, new)).await?.index
        }
        Kind::SuspendFormation => {
            let app = payload.required("app_id")?;
            let status = FormationStatus::Suspended;
            Box::pin(formations.set_status(&call, (org, &app), None, status)).await?.index
        }
        Kind::DestroyFormation => {
            let app = payload.required("app_id")?;
            Box::pin(formations.delete(&call, org, &app, None)).await?.index
        }
        Kind::RefreshClaims => {
            let provider = payload.optional("idp_id")?;
            Box::pin(service.ingress.refresh_providers(&call, org, provider)).await?.index
        }
        Kind::EnrollPeer => {
            let node = payload.required("peer_id")?;
            call.reason = payload.optional("display_name")?.map(|name| format!("for {name:?}"));
            let requests = &service.enrollment_requests;
            Box::pin(requests.request_without_key(&call, org, app, &node)).await?.index
        }
        Kind::RevokePeer | Kind::RevokeCertificate => {
            Box::pin(revoke(service, &call, org, app, kind, &payload)).await?
        }
    })
}

async fn revoke(
    service: &Service,
    call: &Call,
    org: &str,
    app: &str,
    kind: Kind,
    payload: &Payload,
) -> Result<u64, Error> {
    let is_peer = kind == Kind::RevokePeer;
    let id = payload.required(if is_peer { "peer_id" } else { "certificate_id" })?;
    let reason = payload.optional("reason")?.unwrap_or_default();
    let digits = id.trim().to_ascii_lowercase().replace(':', "");
    let is_named = |certificate: &Certificate| {
        let key = certificate.subject.to_string();
        let is_alias = if is_peer {
            certificate.node_id.as_str() == id
        } else {
            certificate.serial.to_string() == id.trim() || key.get(..16) == Some(&digits)
        };
        is_alias || key == digits
    };
    let mut found = Vec::new();
    let mut after = None;
    loop {
        let page =
            service.certificates.list(call, org, app, after.as_deref(), CERTIFICATES_PER_PAGE);
        let page = page.await?.value;
        after = page.items.last().map(|last| last.node_id.to_string());
        found.extend(page.items.into_iter().filter(is_named));
        if !page.more {
            break;
        }
    }
    let (node, key) = match found.as_slice() {
        // Naming the key protects a device that takes over the node ID in the meantime.
        [only] => (only.node_id.to_string(), Some(only.subject)),
        // A formation that adopts certificates can revoke a device that it hasn't seen yet.
        [] if is_peer => (id, None),
        [] => return Err(Error::not_found("certificate with the serial, fingerprint or key", &id)),
        _ => {
            return Err(invalid(format!(
                "'{id}' matches several devices; send the public key to certificates.revoke.request"
            )));
        }
    };
    let request = RevocationRequest { reason, eject: false, key, keep_token: false };
    Ok(service.certificates.revoke(call, org, app, &node, request).await?.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_mutation_of_a_payload_stores_or_reports_its_token() {
        let payload = "\u{feff}{\"peer_id\": \"a\", \"bearer_token\": \"CANARY\"}\r\n".as_bytes();
        let kind = Some(Kind::EnrollPeer);
        assert_eq!(ignored_fields(kind, &redact(kind, payload).unwrap()), ["bearer_token"]);
        for offset in 0..payload.len() {
            for byte in u8::MIN..=u8::MAX {
                let mut changed = payload.to_vec();
                changed[offset] = byte;
                let stored =
                    format!("{:?}{:?}", redact(kind, &changed), redact(kind, &changed[offset..]));
                assert!(!stored.contains("CANARY"), "{stored}");
            }
        }
    }
}
