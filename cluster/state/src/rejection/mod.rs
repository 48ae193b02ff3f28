//! Rejections as data, and their conversion to text.
//!
//! ```text
//!   handler ─► Message ─┬─► audit entry          code
//!                       ├─► idempotency record   since version 8: kind, code, message
//!                       │                        before:          kind, code, frozen text
//!                       └─► Rejection            text, rendered after all rows are written
//! ```
//!
//! Replicas must store identical bytes (INV-10), so stored text could never be reworded. Handlers therefore
//! produce a [`Message`], and only the caller's copy of the result contains its current text.

/// Formats a message by a table with rows of the form `Name { parameters } => "format", arguments;`.
macro_rules! texts {
    (
        $message:expr;
        $($name:ident $({ $($field:ident),* })? => $text:literal $(, $argument:expr)*;)*
        $(_ => $otherwise:expr)?
    ) => {
        match $message {
            $(Message::$name $({ $($field),* })? => format!($text $(, $argument)*),)*
            $(_ => $otherwise,)?
        }
    };
}

mod legacy;
mod message;
mod text;

pub use message::{Message, RecordKind};

use minicbor::{Decode, Encode};

use crate::codec::{self, DecodeError};
use crate::outcome::{Outcome, Rejection, RejectionKind};
use crate::version_gates::MESSAGE_IDS_FROM;

/// A rejection as an idempotency record stores it.
///
/// The encoding is that of a [`Rejection`] with one field appended. Without a message the two are identical,
/// and a reader that expects a `Rejection` skips the message.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StoredRejection {
    #[n(0)]
    kind: RejectionKind,
    #[n(1)]
    code: String,
    /// The text, if stored before cluster version 8; otherwise empty.
    #[n(2)]
    legacy_text: String,
    /// `None` if stored before cluster version 8.
    #[n(3)]
    message: Option<Box<Message>>,
}

impl From<Message> for StoredRejection {
    fn from(message: Message) -> Self {
        let kind = message.kind();
        let code = message.code().to_owned();
        Self { kind, code, legacy_text: String::new(), message: Some(Box::new(message)) }
    }
}

impl StoredRejection {
    /// Returns the form in which a cluster of this version stores the rejection.
    #[must_use]
    pub fn for_version(self, version: u16) -> Self {
        if version < MESSAGE_IDS_FROM
            && let Some(legacy_text) = self.message.as_deref().and_then(legacy::render)
        {
            return Self { legacy_text, message: None, ..self };
        }
        self
    }

    /// Returns the rejection for the caller, with its text.
    pub fn render(self) -> Rejection {
        let detail = self.message.as_deref().map_or(self.legacy_text, text::render);
        Rejection { kind: self.kind, code: self.code, detail }
    }

    /// Returns the category.
    pub(crate) fn kind(&self) -> RejectionKind {
        self.kind
    }

    /// Returns the stable code.
    pub(crate) fn code(&self) -> &str {
        &self.code
    }
}

/// The result of a command before any text is rendered. The outcome is never [`Outcome::Rejected`].
pub(crate) type Verdict = Result<Outcome, StoredRejection>;

/// Encodes a rejection under the variant number of [`Outcome::Rejected`], so that every stored result can be
/// decoded as an [`Outcome`].
#[derive(Encode, Decode)]
enum StoredOutcome {
    #[n(6)]
    Rejected(#[n(0)] StoredRejection),
}

/// Encodes a result for [`crate::record::IdempotencyRecord::outcome`].
pub(crate) fn encode_verdict(verdict: &Verdict) -> Vec<u8> {
    match verdict {
        Ok(outcome) => codec::encode(outcome),
        Err(rejection) => codec::encode(&StoredOutcome::Rejected(rejection.clone())),
    }
}

/// Decodes a result that was stored under any cluster version.
pub(crate) fn decode_verdict(bytes: &[u8]) -> Result<Verdict, DecodeError> {
    match codec::decode_exact(bytes)? {
        Outcome::Rejected(_) => {
            let StoredOutcome::Rejected(rejection) = codec::decode_exact(bytes)?;
            Ok(Err(rejection))
        }
        outcome => Ok(Ok(outcome)),
    }
}

/// Maximum number of bytes of a command's string that are echoed in a rejection or in the audit log.
const ECHOED_BYTES_MAX: usize = 1024;

/// Truncates a string of arbitrary length so that it can be echoed.
pub(crate) fn truncated(text: &str) -> &str {
    let end = text.floor_char_boundary(ECHOED_BYTES_MAX.min(text.len()));
    text.get(..end).unwrap_or_default()
}
