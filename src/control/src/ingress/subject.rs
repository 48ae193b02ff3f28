//! The subjects of commands and results.

use peat_gateway_state::ids::OrgId;

/// Maximum number of characters of a subject or message ID that are stored.
const TEXT_CHARACTERS_MAX: usize = 256;

/// The formation token of commands that concern the whole organization.
pub(super) const ORGANIZATION: &str = "_org";
/// The header with which a publisher names its reply subject. Unlike the real one, the stream stores it.
pub(super) const REPLY_HEADER: &str = "Peat-Reply-To";
/// The token that precedes the formation and kind of a command that the gateway stored for its publisher.
const RELAYED: &str = "_relayed";
/// Maximum size in bytes of a reply subject.
const REPLY_BYTES_MAX: usize = 256;

/// The kinds of command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    CreateFormation,
    SuspendFormation,
    DestroyFormation,
    RefreshClaims,
    EnrollPeer,
    RevokePeer,
    RevokeCertificate,
}

/// Each kind's name in a subject.
pub(super) const KINDS: [(Kind, &str); 7] = [
    (Kind::CreateFormation, "formations.create"),
    (Kind::SuspendFormation, "formations.suspend"),
    (Kind::DestroyFormation, "formations.destroy"),
    (Kind::RefreshClaims, "idp.claims.refresh"),
    (Kind::EnrollPeer, "peers.enroll.request"),
    (Kind::RevokePeer, "peers.revoke.request"),
    (Kind::RevokeCertificate, "certificates.revoke.request"),
];

impl Kind {
    /// Whether the subject names a formation instead of [`ORGANIZATION`].
    pub(super) fn is_in_formation(self) -> bool {
        matches!(self, Kind::EnrollPeer | Kind::RevokePeer | Kind::RevokeCertificate)
    }
}

/// The formation and kind of a subject `{org}.{app}.{ctl or req}.{kind}`. The organization is always the
/// consumer's, so it is never taken from a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Address<'s> {
    pub(super) app: &'s str,
    pub(super) name: &'s str,
}

impl<'s> Address<'s> {
    pub(super) fn of(subject: &'s str) -> Self {
        let mut tokens = subject.splitn(4, '.');
        let app = tokens.nth(1).unwrap_or_default();
        let name = tokens.nth(1).unwrap_or_default();
        let relayed =
            name.split_once('.').filter(|(first, _)| (app, *first) == (ORGANIZATION, RELAYED));
        let (app, name) = relayed.and_then(|(_, rest)| rest.split_once('.')).unwrap_or((app, name));
        Self { app, name }
    }

    pub(super) fn kind(self) -> Option<Kind> {
        KINDS.iter().find(|(_, name)| *name == self.name).map(|(kind, _)| *kind)
    }

    /// Returns the kind's name for results and metrics, which comes from a fixed set.
    pub(super) fn label(self) -> &'s str {
        if self.kind().is_some() { self.name } else { "unknown" }
    }

    /// Returns the subject on which publishers send this command.
    pub(super) fn command(self, org: &OrgId) -> String {
        format!("{org}.{}.ctl.{}", self.app, self.name)
    }

    /// Returns a subject for this command that the stream captures, whether or not the formation exists.
    pub(super) fn relayed(self, org: &OrgId) -> String {
        format!("{org}.{ORGANIZATION}.ctl.{RELAYED}.{}.{}", self.app, self.name)
    }

    /// Returns the subject of this command's result.
    pub(super) fn result(self, org: &OrgId) -> String {
        format!("{org}.{ORGANIZATION}.result.{}", self.label())
    }
}

/// Returns the wildcard for the commands of a formation, of [`ORGANIZATION`], or of `*`.
pub(super) fn commands(org: &OrgId, app: &str) -> String {
    format!("{org}.{app}.ctl.>")
}

/// Whether the gateway may publish to a reply subject. Its NATS user can reach every tenant, so only inboxes and
/// the organization's own reply subjects qualify. No organization's ID begins with an underscore.
pub(super) fn is_allowed_reply(org: &OrgId, reply: &str) -> bool {
    let is_token = |token: &str| {
        !token.is_empty()
            && token.bytes().all(|byte| byte.is_ascii_graphic() && !b"*>".contains(&byte))
    };
    // `_R_` is the prefix that the server gives to replies across accounts.
    let is_inbox = reply.starts_with("_INBOX") || reply.starts_with("_R_.");
    let is_own = reply.starts_with(&format!("{org}.{ORGANIZATION}.reply."));
    reply.len() <= REPLY_BYTES_MAX && reply.split('.').all(is_token) && (is_inbox || is_own)
}

/// Bounds text from a message, and replaces its control characters.
pub(super) fn printable(text: &str) -> String {
    let characters = text.chars().take(TEXT_CHARACTERS_MAX);
    characters.map(|one| if one.is_control() { char::REPLACEMENT_CHARACTER } else { one }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_go_only_to_inboxes_and_the_own_organization() {
        let org = OrgId::from_trusted("acme");
        for reply in ["_INBOX.a1.2", "_INBOX_acme.x", "_R_.a.b", "acme._org.reply.7"] {
            assert!(is_allowed_reply(&org, reply), "{reply}");
        }
        for reply in [
            "",
            "acme.cdc.alpha.doc",
            "acme._org.ctl.formations.destroy",
            "other._org.reply.7",
            "$JS.API.STREAM.DELETE.peat-gw-ctl",
            "_INBOX.>",
            "_INBOX..a",
            "_INBOX.a 0\r\n",
        ] {
            assert!(!is_allowed_reply(&org, reply), "{reply}");
        }
    }

    #[test]
    fn only_the_organization_subject_can_relay() {
        let org = OrgId::from_trusted("acme");
        let address = Address::of("acme.alpha.req.peers.revoke.request");
        assert_eq!(Address::of(&address.relayed(&org)), address);
        assert_eq!(Address::of("acme.alpha.ctl._relayed._org.formations.destroy").kind(), None);
    }
}
