//! Enforces the outbound policy, which keeps an organization's providers, sinks and static peers from reaching servers
//! that the platform hasn't allowed (ADR 0053).
//!
//! Resolved addresses are checked on every new connection, so changing a DNS record later doesn't bypass the
//! check. HTTP clients never resolve IP literals, so their callers also run [`Guard::check_url`].

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use reqwest::Url;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

use super::allow_list::{Entry, Hosts, normalized};
use super::public::{is_local, is_public};

/// Completes a message that says what to add to the list.
const WHERE_TO_ADD: &str = "with `peat-gateway cluster settings --outbound-allow`, or to PEAT_OUTBOUND_ALLOW if the nodes set that";

/// The platform's outbound policy at one moment. The order of its entries doesn't matter. Cheap to clone.
#[derive(Clone, Debug, Default, Eq)]
pub struct Policy(Option<Arc<[Entry]>>);

/// What a kind of connection may reach if the platform has set no list.
#[derive(Clone, Copy, Debug)]
pub enum Fallback {
    /// Every address.
    Anywhere,
    /// Public addresses. The named setting lifts the restriction.
    Public(&'static str),
    /// Every address, but a local one only if the host [spells it out](spells_local).
    NoHiddenLocal,
}

/// The policy for one kind of connection of one organization. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Guard {
    scope: Scope,
    /// The hosts of the operator's proxies.
    proxies: Arc<[String]>,
}

#[derive(Clone, Debug)]
enum Scope {
    Listed(Arc<[Entry]>),
    Unlisted(Fallback),
}

/// The policy doesn't allow a destination. The messages omit resolved addresses, which would map the internal network.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The platform's list doesn't cover the destination.
    #[error(
        "the outbound policy does not allow {0}; ask a platform administrator to add it {WHERE_TO_ADD}"
    )]
    NotListed(String),
    /// The host has no public address.
    #[error(
        "{0} has no public address; to allow it, add it to the outbound list (`peat-gateway cluster settings \
         --outbound-allow`), or set {1} in the node's configuration"
    )]
    Private(String, &'static str),
    /// The name leads to the gateway's own machine or link.
    #[error(
        "{0} resolves to a loopback or link-local address; use the address itself, or add the name {WHERE_TO_ADD}"
    )]
    Local(String),
}

/// A host could not be resolved to an allowed address.
#[derive(Debug, thiserror::Error)]
pub enum ResolveError {
    /// The policy allows none of its addresses.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The lookup failed.
    #[error(transparent)]
    Lookup(#[from] io::Error),
}

impl Policy {
    /// Builds the policy. Without entries, each kind of connection has its [`Fallback`].
    pub fn new(entries: &[Entry]) -> Self {
        Self((!entries.is_empty()).then(|| entries.into()))
    }

    /// Returns the policy that allows nothing.
    pub fn closed() -> Self {
        Self(Some(Arc::default()))
    }

    /// Whether the platform has set a list.
    pub fn is_set(&self) -> bool {
        self.0.is_some()
    }

    /// Returns the part of the policy that applies to an organization.
    #[must_use]
    pub fn of(&self, org: &str) -> Self {
        let own = |all: &[Entry]| all.iter().filter(|one| one.applies_to(org)).cloned().collect();
        Self(self.0.as_deref().map(own))
    }

    /// Whether both policies allow an organization the same. Cheap for clones of one policy.
    pub fn is_same_for(&self, other: &Self, org: &str) -> bool {
        match self.0.as_ref().zip(other.0.as_ref()) {
            Some((own, others)) if Arc::ptr_eq(own, others) => true,
            _ => self.of(org) == other.of(org),
        }
    }

    /// Whether an entry that is only for this organization allows a server by its name.
    pub fn names(&self, org: &str, host: &str, port: u16) -> bool {
        let name = normalized(host);
        let mut entries = self.0.as_deref().unwrap_or_default().iter();
        entries.any(|one| one.is_only_for(org) && one.has_name(&name) && one.has_port(Some(port)))
    }

    /// Returns the guard for an organization's connections.
    pub fn guard(&self, org: &str, fallback: Fallback) -> Guard {
        let scope = self.of(org).0.map_or(Scope::Unlisted(fallback), Scope::Listed);
        Guard { scope, proxies: Arc::default() }
    }
}

impl PartialEq for Policy {
    fn eq(&self, other: &Self) -> bool {
        let covers = |all: &[Entry], part: &[Entry]| part.iter().all(|one| all.contains(one));
        match self.0.as_ref().zip(other.0.as_ref()) {
            Some((own, others)) => own == others || (covers(own, others) && covers(others, own)),
            None => self.is_set() == other.is_set(),
        }
    }
}

impl Guard {
    /// Returns a guard that allows everything, for the platform's own connections.
    pub fn unrestricted() -> Self {
        Self { scope: Scope::Unlisted(Fallback::Anywhere), proxies: Arc::default() }
    }

    /// Lets the client reach these proxies. A proxy resolves names itself, so a list must then cover a name by name or
    /// as `public`.
    pub fn through(self, proxies: impl IntoIterator<Item = String>) -> Self {
        Self { proxies: proxies.into_iter().map(|host| normalized(&host)).collect(), ..self }
    }

    /// Whether any destination is denied.
    pub fn restricts(&self) -> bool {
        !matches!(self.scope, Scope::Unlisted(Fallback::Anywhere))
    }

    /// Checks a destination as far as that is possible without resolving it.
    ///
    /// # Errors
    /// No address of the host can be allowed.
    pub fn check(&self, host: &str, port: u16) -> Result<(), Denied> {
        let host = normalized(host);
        let port = Some(port);
        let is_possible = match (host.parse(), &self.scope) {
            (Ok(address), _) => self.permits(&host, address, port),
            (Err(_), Scope::Unlisted(_)) => true,
            (Err(_), Scope::Listed(entries)) => self.may_cover(entries, &host, port),
        };
        is_possible.then_some(()).ok_or_else(|| self.denied(&host, port))
    }

    /// Like [`Guard::check`], for a URL.
    ///
    /// # Errors
    /// Same as [`Guard::check`].
    pub fn check_url(&self, url: &Url) -> Result<(), Denied> {
        self.check(url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or(0))
    }

    /// Returns the host's allowed addresses, of which there is at least one.
    ///
    /// # Errors
    /// The lookup fails, or no address is allowed.
    pub async fn resolve(&self, host: &str, port: u16) -> Result<Vec<SocketAddr>, ResolveError> {
        self.check(host, port)?;
        self.allowed(host, Some(port)).await
    }

    /// Checks all addresses of a host, for client libraries that resolve it themselves and may pick any of them. A name
    /// that doesn't resolve passes, because a server list must tolerate a server that is down.
    ///
    /// # Errors
    /// An address is not allowed.
    pub async fn check_all(&self, host: &str, port: u16) -> Result<(), Denied> {
        self.check(host, port)?;
        let found = lookup(host, port).await.unwrap_or_default();
        let name = normalized(host);
        let is_allowed = found.iter().all(|one| self.permits(&name, one.ip(), Some(port)));
        is_allowed.then_some(()).ok_or_else(|| self.denied(&name, Some(port)))
    }

    /// Returns the resolver for an HTTP client. Resolvers aren't told the port, so `port` is the one that all requests
    /// use, if there is one.
    pub fn resolver(&self, port: Option<u16>) -> impl Resolve + use<> {
        Resolver { guard: self.clone(), port }
    }

    async fn allowed(
        &self,
        host: &str,
        port: Option<u16>,
    ) -> Result<Vec<SocketAddr>, ResolveError> {
        let mut found = lookup(host, port.unwrap_or(0)).await?;
        let name = normalized(host);
        found.retain(|one| self.permits(&name, one.ip(), port));
        if found.is_empty() { Err(self.denied(&name, port).into()) } else { Ok(found) }
    }

    fn may_cover(&self, entries: &[Entry], name: &str, port: Option<u16>) -> bool {
        let mut open = entries.iter().filter(|entry| entry.has_port(port));
        if entries.iter().any(|entry| entry.has_name(name)) {
            open.any(|entry| entry.has_name(name))
        } else if is_localhost(name) {
            let loopback: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
            loopback.into_iter().any(|address| self.permits(name, address, port))
        } else if self.proxies.is_empty() {
            open.any(|entry| matches!(entry.hosts, Hosts::Public | Hosts::Network(_)))
        } else {
            !self.is_proxy(name) && open.any(|entry| entry.hosts == Hosts::Public)
        }
    }

    fn permits(&self, host: &str, address: IpAddr, port: Option<u16>) -> bool {
        let entries = match &self.scope {
            Scope::Listed(entries) => entries,
            Scope::Unlisted(Fallback::Anywhere) => return true,
            Scope::Unlisted(Fallback::Public(_)) => return is_public(address),
            Scope::Unlisted(Fallback::NoHiddenLocal) => {
                return !is_local(address) || spells_local(host);
            }
        };
        let mut named = entries.iter().filter(|entry| entry.has_name(host)).peekable();
        if named.peek().is_none() {
            return entries.iter().any(|entry| entry.has_port(port) && entry.has_address(address));
        }
        // Entries for the name decide alone, so `check` has already verified a port that is unknown here. Someone other
        // than the platform may control a subdomain's address.
        named.any(|entry| {
            (port.is_none() || entry.has_port(port))
                && (matches!(entry.hosts, Hosts::Name(_)) || !is_local(address))
        })
    }

    fn is_proxy(&self, name: &str) -> bool {
        self.proxies.iter().any(|proxy| proxy == name)
    }

    fn denied(&self, host: &str, port: Option<u16>) -> Denied {
        match (&self.scope, port) {
            (Scope::Unlisted(Fallback::Public(setting)), _) => {
                Denied::Private(host.into(), setting)
            }
            (Scope::Unlisted(_), _) => Denied::Local(host.into()),
            (Scope::Listed(_), None) => Denied::NotListed(host.into()),
            (Scope::Listed(_), Some(port)) if host.contains(':') => {
                Denied::NotListed(format!("[{host}]:{port}"))
            }
            (Scope::Listed(_), Some(port)) => Denied::NotListed(format!("{host}:{port}")),
        }
    }
}

/// Whether a host is `localhost` or a [local](is_local) address in standard notation.
pub fn spells_local(host: &str) -> bool {
    let host = normalized(host);
    // A link-local IPv6 address may name its interface.
    let address = host.split('%').next().unwrap_or_default();
    is_localhost(&host) || address.parse().is_ok_and(is_local)
}

fn is_localhost(name: &str) -> bool {
    name == "localhost" || name.ends_with(".localhost")
}

async fn lookup(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok(tokio::net::lookup_host((host.trim_matches(['[', ']']), port)).await?.collect())
}

struct Resolver {
    guard: Guard,
    port: Option<u16>,
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let guard = self.guard.clone();
        let port = self.port;
        Box::pin(async move {
            let found = if guard.is_proxy(&normalized(name.as_str())) {
                lookup(name.as_str(), 0).await?
            } else {
                guard.allowed(name.as_str(), port).await?
            };
            // Port 0 stands for the URL's port.
            Ok(Box::new(found.into_iter().map(|one| SocketAddr::new(one.ip(), 0))) as Addrs)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(list: &str) -> Policy {
        let entries: Vec<Entry> = list.split(' ').map(|entry| entry.parse().unwrap()).collect();
        Policy::new(&entries)
    }

    fn guard(list: &str, org: &str) -> Guard {
        policy(list).guard(org, Fallback::Anywhere)
    }

    #[test]
    fn policies_are_compared_by_meaning() {
        assert_eq!(policy("public DB.corp.:1"), policy("db.corp:1 public public"));
        assert_ne!(policy("public db.corp:1"), policy("public db.corp"));
        assert_ne!(Policy::closed(), Policy::default());
        let wider = policy("public zenith=db.corp");
        assert!(wider.is_same_for(&policy("public"), "acme"));
        assert!(!wider.is_same_for(&policy("public"), "zenith"));
        assert!(!policy("zenith=public").is_same_for(&Policy::default(), "acme"));
    }

    #[test]
    fn list_allows_only_its_hosts_networks_ports_and_organizations() {
        let list =
            "public:443 IdP.corp.:8443 *.mq.corp 10.1.0.0/16 [fd00::/8]:5432 zenith=10.2.0.0/16";
        for (org, host, address, port, is_allowed) in [
            ("acme", "a.example", "93.184.216.34", 443, true),
            ("acme", "a.example", "93.184.216.34", 80, false),
            ("acme", "a.example", "10.3.0.1", 443, false),
            ("acme", "idp.corp", "127.0.0.1", 8443, true),
            ("acme", "idp.corp", "10.1.0.1", 22, false),
            ("acme", "one.mq.corp", "10.9.0.1", 9092, true),
            ("acme", "one.mq.corp", "127.0.0.1", 9092, false),
            ("acme", "evilmq.corp", "10.9.0.1", 9092, false),
            ("acme", "::ffff:10.1.0.1", "::ffff:10.1.0.1", 1, true),
            ("acme", "fd00::1", "fd00::1", 5432, true),
            ("acme", "fd00::1", "fd00::1", 5433, false),
            ("acme", "10.2.0.1", "10.2.0.1", 1, false),
            ("zenith", "10.2.0.1", "10.2.0.1", 1, true),
        ] {
            let guard = guard(list, org);
            let verdict = guard.check(host, port).is_ok()
                && guard.permits(host, address.parse().unwrap(), Some(port));
            assert_eq!(verdict, is_allowed, "{org} {host} {address} {port}");
        }
    }

    #[test]
    fn organization_without_entries_reaches_nothing() {
        assert!(guard("zenith=public", "acme").check("a.example", 443).is_err());
    }

    #[test]
    fn resolver_without_a_port_never_widens_an_entry() {
        let guard = guard("public idp.corp:443 10.0.0.0/8:443", "acme");
        assert!(guard.check("idp.corp", 22).is_err());
        assert!(!guard.permits("other.corp", [10, 0, 0, 1].into(), None));
    }

    #[test]
    fn proxy_resolves_only_names_that_the_list_covers_without_an_address() {
        let check = |list, host| guard(list, "acme").through(["proxy".into()]).check(host, 80);
        assert!(check("10.0.0.0/8", "db.corp").is_err());
        assert!(check("db.corp", "db.corp").is_ok());
        assert!(check("public", "a.example").is_ok());
        assert!(check("public", "proxy").is_err());
    }

    #[tokio::test]
    async fn other_notations_of_loopback_are_denied_when_resolved() {
        let unlisted = Policy::default().guard("acme", Fallback::NoHiddenLocal);
        for host in ["127.1", "2130706433", "0x7f.0.0.1"] {
            assert!(!spells_local(host));
            for guard in [&unlisted, &guard("10.0.0.0/8", "acme")] {
                assert!(matches!(guard.resolve(host, 1).await, Err(ResolveError::Denied(_))));
                assert!(guard.check_all(host, 1).await.is_err());
            }
        }
        assert_eq!(unlisted.resolve("127.0.0.1", 1).await.unwrap().len(), 1);
    }
}
