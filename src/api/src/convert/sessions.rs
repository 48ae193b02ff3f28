//! Conversions for sessions.

use peat_gateway_api_types::{HolderView, SessionView};
use peat_gateway_control::access::SignedIn;
use peat_gateway_control::{Caller, Resource};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::record::Role;

use super::grants::{configured_grant_view, held_grant_view};

/// Describes the caller. `extends_session` is true if this request extends the session; that update is
/// written concurrently.
pub(crate) fn session_view(caller: &Caller, extends_session: bool) -> SessionView {
    let named = caller.named();
    let now = unix_ms();
    let holder = match (caller, named.map(|named| &named.signed_in)) {
        (_, Some(SignedIn::Person(person))) => HolderView::from(person.clone()),
        (Caller::Loopback | Caller::Open, _) => {
            HolderView::without_provider(caller.name(), caller.name())
        }
        _ => HolderView::without_provider(caller.name(), caller.method().unwrap_or("admin_token")),
    };
    let is_allowed = |operation| caller.may(operation, Resource::Platform);
    let grants = match caller {
        Caller::Named(named) => named.grants.iter().cloned().map(held_grant_view).collect(),
        Caller::Open => vec![configured_grant_view("open", is_allowed)],
        _ => vec![configured_grant_view(Role::PlatformAdmin.name(), is_allowed)],
    };
    let session = named.and_then(|named| named.session.as_ref());
    SessionView {
        holder,
        grants,
        expires_at: named.map(|named| named.until),
        idle_until: named.and_then(|named| named.idle_until(extends_session.then_some(now))),
        session_id: session.map(|session| session.id.to_string()),
        now,
    }
}
