//! The ticket for a sign-in in progress. Only the client stores it: a browser in a cookie, `login` in memory.
//!
//! ```text
//!   ticket = 256 random bits . expiry . destination
//!   state, nonce, verifier = SHA-256(purpose, callback URL, ticket)
//! ```
//!
//! The provider's response is bound to those hashes, so it doesn't match a modified ticket, another provider, or
//! a ticket forged by someone who stole the response. This needs no key, so unauthenticated clients can't fill
//! the state or put load on a key provider.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use peat_gateway_crypto::{random, sha256};
use peat_gateway_identity::oidc::Attempt;

use crate::{Error, Kind};

/// How long a person has to complete the sign-in at the provider.
pub const TICKET_LIFE_S: u64 = 600;
/// Maximum size of the return address in bytes. It must fit in a cookie.
const PAGE_BYTES_MAX: usize = 1024;

/// Where a person is redirected after signing in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// The path of a UI page.
    Page(String),
    /// The loopback port on which `peat-gateway login` listens.
    Terminal(u16),
}

impl Destination {
    /// Accepts only pages of the gateway's own UI, so that a sign-in link can't redirect to another site.
    ///
    /// # Errors
    /// `invalid_query`.
    pub fn page(address: &str) -> Result<Self, Error> {
        // Resolves `..` and `\` as a browser would, and encodes characters that are invalid in a header.
        const BASE: &str = "http://gateway";
        let resolved = reqwest::Url::parse(&format!("{BASE}{address}")).ok();
        let page = resolved.as_ref().and_then(|url| url.as_str().strip_prefix(BASE));
        let page = page.filter(|page| page.starts_with("/_/") && page.len() <= PAGE_BYTES_MAX);
        page.map(|page| Self::Page(page.to_owned())).ok_or_else(|| {
            let detail =
                format!("return_to must begin with /_/ and have at most {PAGE_BYTES_MAX} bytes");
            Error::new(Kind::Invalid, "invalid_query", detail)
        })
    }

    /// Returns the address to which the browser is redirected.
    pub fn location(&self) -> String {
        match self {
            Self::Page(page) => page.clone(),
            Self::Terminal(port) => format!("http://127.0.0.1:{port}/"),
        }
    }

    /// Returns the terminal encoded in a `state`. In a terminal sign-in, the browser has no ticket to read it from.
    pub fn in_state(state: &str) -> Option<Self> {
        state.split_once('-')?.1.parse().ok().map(Self::Terminal)
    }
}

pub(super) struct Ticket {
    pub(super) text: String,
    pub(super) destination: Destination,
}

impl Ticket {
    pub(super) fn new(destination: Destination, now_ms: u64) -> Result<Self, Error> {
        let mut bits = [0; 32];
        random::fill(&mut bits).map_err(|error| Error::internal(error.to_string()))?;
        let target = match &destination {
            Destination::Page(page) => URL_SAFE_NO_PAD.encode(page),
            Destination::Terminal(port) => port.to_string(),
        };
        let text = format!("{}.{}.{target}", hex::encode(bits), now_ms + TICKET_LIFE_S * 1000);
        Ok(Self { text, destination })
    }

    /// Parses a ticket. Returns `None` if it is malformed or expired.
    pub(super) fn read(text: &str, now_ms: u64) -> Option<Self> {
        let (end_ms, target) = text.split_once('.')?.1.split_once('.')?;
        let destination = match target.parse() {
            Ok(port) => Destination::Terminal(port),
            Err(_) => {
                Destination::page(str::from_utf8(&URL_SAFE_NO_PAD.decode(target).ok()?).ok()?)
                    .ok()?
            }
        };
        (now_ms < end_ms.parse::<u64>().ok()?).then(|| Self { text: text.to_owned(), destination })
    }

    pub(super) fn attempt(&self, redirect_uri: String) -> Attempt {
        let [state, nonce, verifier]: [[u8; 32]; 3] = ["state", "nonce", "verifier"]
            .map(|purpose| sha256::digest(format!("{purpose} {redirect_uri} {}", self.text)));
        // SAML limits the state to 80 bytes, and uses the nonce as the request ID, which must not start with a
        // digit.
        let state = match self.destination {
            Destination::Page(_) => hex::encode(state),
            Destination::Terminal(port) => format!("{}-{port}", hex::encode(state)),
        };
        Attempt { redirect_uri, state, nonce: format!("_{}", hex::encode(nonce)), verifier }
    }
}
