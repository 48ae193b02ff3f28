//! Hidden wrappers that keep code written against earlier releases compiling. Don't use them in new code.
//!
//! Each module of aliases is re-exported by the module that it is named after.

use minicbor::Decode;

use crate::codec;
use crate::codec::Key;
use crate::command::DeadLetterReport;
use crate::ids::ScopedId;
use crate::record::Grant;

/// Calls [`codec::decode_exact`], and returns its error as text.
#[doc(hidden)]
pub fn decode<'b, T: Decode<'b, ()>>(bytes: &'b [u8]) -> Result<T, String> {
    codec::decode_exact(bytes).map_err(|error| error.to_string())
}

impl Grant {
    /// Calls [`Grant::validate`], and returns its error as text.
    #[doc(hidden)]
    pub fn check(&self, provider: Option<&ScopedId>, name: &str) -> Result<(), String> {
        self.validate(provider, name).map_err(|error| error.to_string())
    }
}

pub(crate) mod root {
    pub use crate::{Rejection as Refusal, RejectionKind as RefusalKind};
}

pub(crate) mod command {
    pub use crate::command::{
        DeadLetterReport as LetterReport, DiscardDeadLetters as DiscardLetters,
        REJECTIONS_PER_COMMAND_MAX as REFUSALS_PER_COMMAND_MAX, RecordPeers as RememberPeers,
        RecordRejections as RecordRefusals, RedriveDeadLetters as RedriveLetters,
        RejectedEvent as Refused, RejectionRecord as RefusalRecord,
        SettleDeadLetters as SettleLetters, SinkUpdate as SinkNews,
        StagedDeadLetter as StagedLetter,
    };
}

pub(crate) mod keys {
    pub use crate::keys::{
        dead_letter as letter, dead_letter_range as letter_range, full_range as whole_space,
    };
}

pub(crate) mod outcome {
    pub use crate::outcome::{Rejection as Refusal, RejectionKind as RefusalKind};
}

pub(crate) mod query {
    pub use crate::query::{
        JournaledEvent as JournalledEvent, creation_entry as founding_entry, dead_letter as letter,
        dead_letter_event as letter_event, dead_letters as letters,
        dead_letters_of_job as letters_of_job,
    };
}

pub(crate) mod record {
    pub use crate::record::{
        AdmissionBasis as Grounds, Attestation as Voucher,
        DEAD_LETTER_BYTES_MAX as LETTER_BYTES_MAX, DEAD_LETTERS_MAX as LETTERS_MAX,
        DeadLetterCount as LetterCount, DeadLetterSelector as LetterChoice,
        DeadLetterState as LetterState, DeliveryFailure as Trouble, GuardedAction as GuardedAct,
        RESPONSE_BYTES_MAX as ANSWER_BYTES_MAX, ResponseHeader as AnswerHeader,
        RuleGrant as Allowance,
    };
}

#[doc(hidden)]
impl Key {
    pub fn with_room_for(texts: &[&str]) -> Self {
        Self::with_capacity_for(texts)
    }
}

#[doc(hidden)]
impl DeadLetterReport {
    pub fn drop_answer_headers(&mut self) {
        self.drop_response_headers()
    }
}
