//! The resource that a request acts on, and its text in the audit log.

use std::collections::BTreeSet;

use crate::audit::chain_target;
use crate::audit_text::AuditTarget;
use crate::ids::{AppId, MeshNodeId, OrgId, PublicKey, ScopedId, SinkId, TokenId};
use crate::query::{self, Scoped};
use crate::record::{
    AdmissionRule, ApiToken, Approval, AuditDetail, EntryKind, RoleBinding, Session,
};
use crate::rejection::truncated;
use crate::space::{ReadError, Reader};

/// The detail that holds the name of a target that has a generated ID. Since cluster version 10.
pub const RESOURCE_NAME_DETAIL: &str = "resource_name";
/// The detail that holds the node ID of a device that an entry identifies by its key. Since cluster version 11.
pub const DEVICE_NAME_DETAIL: &str = "device_name";

/// The resource that a request acts on.
#[derive(Debug)]
pub struct Target<'c> {
    /// The organization that owns it; `None` for the platform.
    pub org: Option<&'c OrgId>,
    /// The formation that it belongs to, if the request says so.
    pub app: Option<&'c AppId>,
    path: String,
    stored: Option<Stored<'c>>,
}

/// A record that completes a target's text, because the record may be gone when the log is read.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stored<'c> {
    /// The request specifies only the token, but readers of a formation's log expect its tokens to be included.
    Token(&'c OrgId, &'c TokenId),
    ApiToken(&'c ScopedId),
    Approval(&'c ScopedId),
    Binding(&'c ScopedId),
    Session(&'c ScopedId),
    Entry(&'c ScopedId, EntryKind, &'c String),
}

impl<'c> Target<'c> {
    pub(super) fn new(org: Option<&'c OrgId>, path: impl Into<String>) -> Self {
        Self { org, app: None, path: path.into(), stored: None }
    }

    pub(super) fn organization(org: &'c OrgId) -> Self {
        Self::new(Some(org), format!("organization/{}", truncated(org.as_str())))
    }

    pub(super) fn chain(owner: Option<&'c OrgId>) -> Self {
        Self::new(owner, chain_target(owner))
    }

    pub(super) fn within(kind: &str, org: &'c OrgId, id: &str) -> Self {
        Self::new(Some(org), format!("{kind}/{}/{}", truncated(org.as_str()), truncated(id)))
    }

    pub(super) fn formation(org: &'c OrgId, app: &'c AppId) -> Self {
        Self { app: Some(app), ..Self::within("formation", org, app.as_str()) }
    }

    pub(super) fn sink(org: &'c OrgId, sink: &SinkId) -> Self {
        Self::within("sink", org, sink.as_str())
    }

    pub(super) fn in_formation(kind: &str, org: &'c OrgId, app: &'c AppId, id: &str) -> Self {
        let Self { path, .. } = Self::within(kind, org, app.as_str());
        Self { app: Some(app), ..Self::new(Some(org), format!("{path}/{}", truncated(id))) }
    }

    pub(super) fn certificate(org: &'c OrgId, app: &'c AppId, node: impl ToString) -> Self {
        Self::in_formation("certificate", org, app, &node.to_string())
    }

    pub(super) fn scoped(kind: &str, id: &'c ScopedId) -> Self {
        Self::new(id.org.as_ref(), path(kind, id))
    }

    pub(super) fn stored(record: Stored<'c>) -> Self {
        let target = match record {
            Stored::Token(org, id) => Self::within("token", org, id.as_str()),
            Stored::ApiToken(id) => Self::scoped("api-token", id),
            Stored::Approval(id) => Self::scoped("approval", id),
            Stored::Binding(id) => Self::scoped("binding", id),
            Stored::Session(id) => Self::scoped("session", id),
            Stored::Entry(provider, ..) => Self::scoped("idp", provider),
        };
        Self { stored: Some(record), ..target }
    }

    /// Appends a note to the path.
    pub(super) fn noting(self, note: impl std::fmt::Display) -> Self {
        Self { path: AuditTarget::with_note(&self.path, note), ..self }
    }

    /// Returns the target as an audit entry stores it.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn text(&self, rows: &dyn Reader) -> Result<String, ReadError> {
        fn summary<T: Scoped>(
            rows: &dyn Reader,
            id: &ScopedId,
            summarize: fn(T) -> String,
        ) -> Result<Option<String>, ReadError> {
            Ok(query::scoped(rows, id)?.map(summarize))
        }
        let note = match self.stored {
            None => None,
            Some(Stored::Token(org, id)) => match query::token(rows, org, id)? {
                Some(token) => {
                    return Ok(Target::in_formation("token", org, &token.app_id, id.as_str()).path);
                }
                None => None,
            },
            Some(Stored::ApiToken(id)) => summary(rows, id, |token: ApiToken| token.name)?,
            Some(Stored::Approval(id)) => summary(rows, id, |open: Approval| {
                format!("{} by {}", open.act, open.requested_by)
            })?,
            Some(Stored::Binding(id)) => summary(rows, id, |binding: RoleBinding| {
                format!("{} from {}", binding.grant, binding.grantee)
            })?,
            Some(Stored::Session(id)) => summary(rows, id, |session: Session| session.principal)?,
            Some(Stored::Entry(provider, kind, id)) => {
                let stored = query::directory_entry(rows, provider, kind, id)?;
                Some(entry(kind, stored.as_ref().map_or(id, |stored| &stored.content.name)))
            }
        };
        Ok(AuditTarget { path: &self.path, note: note.as_deref() }.to_string())
    }
}

pub(super) fn path(kind: &str, id: &ScopedId) -> String {
    match &id.org {
        Some(org) => format!("{kind}/{org}/{}", id.id),
        None => format!("{kind}/{}", id.id),
    }
}

pub(super) fn entry(kind: EntryKind, name: &str) -> String {
    format!("{} {name}", if kind == EntryKind::User { "user" } else { "group" })
}

/// Returns the generated ID in an audit entry's target, with the name that people know that resource by, if it has one.
///
/// # Errors
/// The state can't be read.
pub fn resource_name<'t>(
    rows: &dyn Reader,
    target: &'t str,
) -> Result<Option<(&'t str, Option<String>)>, ReadError> {
    let parts: Vec<&str> = AuditTarget::parse(target).path.splitn(5, '/').collect();
    let scoped = |org: Option<&str>, id: &str| ScopedId {
        org: org.map(OrgId::from_trusted),
        id: id.to_owned(),
    };
    let api_token =
        |org, id| query::scoped::<ApiToken>(rows, &scoped(org, id)).map(|one| Some(one?.name));
    let (id, name) = match parts[..] {
        ["sink", org, id, ..] => {
            let sink = query::sink(rows, &OrgId::from_trusted(org), &SinkId::from_trusted(id))?;
            (id, sink.and_then(|sink| sink.name))
        }
        ["token", org, _, id] => {
            let token = query::token(rows, &OrgId::from_trusted(org), &TokenId::from_trusted(id))?;
            (id, token.map(|token| token.label))
        }
        ["rule", org, id] => {
            let rule = query::scoped::<AdmissionRule>(rows, &scoped(Some(org), id))?;
            (id, rule.map(|rule| rule.terms.label))
        }
        ["api-token", org, id] => (id, api_token(Some(org), id)?),
        ["api-token", id] => (id, api_token(None, id)?),
        _ => return Ok(None),
    };
    Ok(Some((id, name.filter(|name| !name.is_empty()))))
}

/// Returns the node IDs that the state knows for the keys in an audit entry's target and details.
///
/// # Errors
/// The state can't be read.
pub fn device_names(
    rows: &dyn Reader,
    target: &str,
    details: &[AuditDetail],
) -> Result<BTreeSet<MeshNodeId>, ReadError> {
    let mut names = BTreeSet::new();
    let parts: Vec<&str> = AuditTarget::parse(target).path.splitn(4, '/').collect();
    let (org, app, device) = match parts[..] {
        ["formation", org, app] => (org, app, None),
        // Any other certificate's target already has the node ID.
        ["certificate", org, app, id] if PublicKey::from_hex(id).is_some() => (org, app, Some(id)),
        _ => return Ok(names),
    };
    let org = &OrgId::from_trusted(org);
    let app = &AppId::from_trusted(app);
    let texts = details.iter().map(|detail| detail.value.as_str()).chain(device);
    for key in texts.filter_map(PublicKey::from_hex) {
        names.extend(query::node_of_key(rows, org, app, &key)?);
        names.extend(query::revocation(rows, org, app, &key)?.map(|revoked| revoked.node_id));
        names.extend(query::enrollment_request(rows, org, app, &key)?.map(|open| open.node_id));
    }
    Ok(names)
}
