//! Names that earlier releases exported. They are hidden from the documentation, and new code must not use them.
//!
//! Each module of aliases is re-exported by the module that it is named after.

use std::sync::Arc;

use crate::admission::Enroll;
use crate::bundle::CertificateBundle;
use crate::endpoint::Acceptor;
use crate::link::LinkSender;
use crate::node::NodeHandle;

pub(crate) mod admission {
    pub use crate::admission::CLOSE_TIMEOUT as FAREWELL_TIMEOUT;
}

pub(crate) mod endpoint {
    pub use crate::endpoint::{
        AUTHENTICATION_TIMEOUT as GREETING_TIMEOUT, FIRST_MESSAGE_TIMEOUT as FIRST_WORD_TIMEOUT,
        UNAUTHENTICATED_WINDOW_BYTES as STRANGER_WINDOW_BYTES,
    };
}

pub(crate) mod node {
    pub use crate::node::profile as habits;
}

pub(crate) mod node_profile {
    pub use crate::node::profile::{
        PeerProfile as Habits, RELEASED_STREAMS_MAX as PUBLISHED_STREAMS_MAX,
    };
}

pub(crate) mod patches {
    pub use crate::patches::of_replacement as of_whole;
}

#[doc(hidden)]
impl Acceptor {
    pub fn admitting(self, enroll: Arc<dyn Enroll>) -> Self {
        self.with_enrollment(enroll)
    }

    pub fn demanding(self, certified: Arc<CertificateBundle>) -> Self {
        self.require_certificates(certified)
    }
}

#[doc(hidden)]
impl LinkSender {
    pub fn is_worked_on(&self) -> bool {
        self.is_peer_processing()
    }
}

#[doc(hidden)]
impl NodeHandle {
    pub fn ask_for_everything(&self) {
        self.request_full_sync()
    }
}
