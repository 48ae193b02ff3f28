//! Names that earlier releases exported. Each module of aliases is re-exported by the module that it is named after.

use crate::access::Tokens;

pub(crate) mod access_api_tokens {
    pub use crate::access::api_tokens::CreatedApiToken as MadeApiToken;
}

pub(crate) mod access_roles {
    pub use crate::access::roles::{AccessCheck as Question, AccessDecision as Verdict};
}

pub(crate) mod providers {
    pub use crate::providers::{
        NewSession as Opened, PendingSignIn as Begun, ProviderResponse as Answer,
        StoredProvider as Described, VerifiedIdentity as Vouched,
    };
}

pub(crate) mod rejections {
    pub use crate::rejections::RejectionCounts as Refusals;
}

#[doc(hidden)]
impl Tokens {
    pub fn contain(&self, presented: &str) -> bool {
        self.contains(presented)
    }
}
