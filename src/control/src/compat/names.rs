//! Old names of types and modules. Each module here is re-exported by the module that it is named after.

pub(crate) mod root {
    pub use crate::{RejectionCounts as Refusals, rejections as refusals, scope as reach};
}

pub(crate) mod enrollment {
    pub use crate::enrollment::{ProviderCredentials as Vouching, attestation as vouching};
}

pub(crate) mod enrollment_attestation {
    pub use crate::enrollment::attestation::attestation_statement as vouching_statement;
}

pub(crate) mod enrollment_certificates {
    pub use crate::enrollment::certificates::RevocationRequest as Revoking;
}

pub(crate) mod enrollment_inbox {
    pub use crate::enrollment::inbox::InboxRequest as PlacedRequest;
}

pub(crate) mod enrollment_rules {
    pub use crate::enrollment::rules::SimulationInput as Specimen;
}

pub(crate) mod enrollment_tokens {
    pub use crate::enrollment::tokens::CreatedToken as MadeToken;
}

pub(crate) mod journal {
    pub use crate::organizations::journal::FollowerEvent as Followed;
}

pub(crate) mod presence {
    pub use crate::devices::presence::KnownPeer as MetPeer;
}

pub(crate) mod scope {
    pub use crate::requests::scope::{PageCursor as Bookmark, Scope as Reach};
}

pub(crate) mod sinks {
    #[expect(deprecated, reason = "released names")]
    pub use crate::compat::sinks::{NewSink, SinkChanges};
    pub use crate::sinks::dead_letters as letters;
}

pub(crate) mod sinks_dead_letters {
    pub use crate::sinks::dead_letters::DeadLetterWithEvent as OpenedLetter;
}

pub(crate) mod vitals {
    pub use crate::cluster::vitals::MemberQuery as Question;
}

pub(crate) mod watch {
    pub use crate::monitoring::watch::WatchEvent as News;
}
