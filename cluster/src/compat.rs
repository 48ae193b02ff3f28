//! Names and signatures that earlier releases exported. They keep existing code compiling, and the workspace
//! doesn't use them.
//!
//! Each module of aliases is re-exported by the module that it is named after.

use std::sync::Arc;
use std::time::Duration;

use crate::config::PeerTls;
use crate::handle::Handle;
use crate::transport::tls;
use crate::{MemberResponse, MembershipError, Node, PeerQueryHandler, Tap, Touched, View};

impl Handle {
    /// Calls [`Handle::check_liveness`] and returns the error as text.
    #[doc(hidden)]
    pub fn alive(&self) -> Result<(), String> {
        self.check_liveness().map_err(|error| error.to_string())
    }

    /// Calls [`Handle::check_readiness`] and returns the error as text.
    #[doc(hidden)]
    pub fn ready(&self) -> Result<(), String> {
        self.check_readiness().map_err(|error| error.to_string())
    }

    /// Calls [`Handle::reload_peer_tls`] and returns the error as text.
    #[doc(hidden)]
    pub async fn reload_peer_certificates(&self) -> Result<bool, String> {
        self.reload_peer_tls().await.map_err(|error| error.to_string())
    }

    /// Calls [`Handle::max_common_version`] and returns the error as text.
    #[doc(hidden)]
    pub async fn common_version(&self, timeout: Duration) -> Result<u16, String> {
        self.max_common_version(timeout).await.map_err(|error| error.to_string())
    }
}

/// Calls [`tls::validate`] and returns the error as text.
#[doc(hidden)]
pub fn check_peer_tls(files: &PeerTls, own_address: &str) -> Result<(), String> {
    tls::validate(files, own_address).map_err(|error| error.to_string())
}

pub(crate) mod root {
    pub use crate::{
        InitialMembers as Founders, MemberResponse as MemberAnswer,
        MembershipCommand as MembershipOrder, PeerQueryHandler as Respondent,
        VersionRaised as Raised,
    };
}

pub(crate) mod backup {
    pub use crate::backup::{
        RecoveryPreview as Survey, RestoreOutcome as Made, preview_recovery as survey,
    };
}

pub(crate) mod handle {
    pub use crate::handle::VersionRaised as Raised;
}

pub(crate) mod membership {
    pub use crate::membership::{InitialMembers as Founders, MembershipCommand as MembershipOrder};
}

#[doc(hidden)]
impl Handle {
    pub async fn found(&self, timeout: Duration) -> Result<(), MembershipError> {
        self.bootstrap(timeout).await
    }

    pub async fn survey(&self, query: &str, timeout: Duration) -> Vec<MemberResponse> {
        self.query_members(query, timeout).await
    }

    pub fn respond_with(&self, handler: &Arc<dyn PeerQueryHandler>) {
        self.set_query_handler(handler)
    }
}

#[doc(hidden)]
impl Node {
    pub async fn hand_on_leadership(&self) {
        self.transfer_leadership().await
    }
}

#[doc(hidden)]
impl Tap {
    pub fn look(&self) -> (View, Option<Touched>) {
        self.poll()
    }
}
