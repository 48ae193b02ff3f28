//! Conversions for a sink's cursor.

use peat_gateway_api_types::{CursorView, SeekPosition};
use peat_gateway_control::sinks::Seek;
use peat_gateway_control::sinks::status::Progress;
use peat_gateway_state::command::SeekTarget;
use peat_gateway_state::record::SinkStart;

/// Describes a sink's position in the journal.
pub(crate) fn cursor_view(Progress { cursor, head, lag }: Progress) -> CursorView {
    CursorView {
        acknowledged: cursor.acknowledged,
        ahead: cursor.ahead,
        head,
        lag,
        epoch: cursor.epoch.0,
        updated_at: cursor.updated_at,
        dead_letters: cursor.letters.map_or(0, |count| count.letters),
        missed: cursor.missed,
    }
}

/// Converts the target of a seek.
pub(crate) fn seek(to: SeekPosition) -> Seek {
    match to {
        SeekPosition::Beginning => Seek::To(SeekTarget::Start(SinkStart::Earliest)),
        SeekPosition::End => Seek::To(SeekTarget::Start(SinkStart::Now)),
        SeekPosition::Snapshot => Seek::To(SeekTarget::Start(SinkStart::Snapshot)),
        SeekPosition::Sequence(sequence) => Seek::To(SeekTarget::Sequence(sequence)),
        SeekPosition::TimeMs(time_ms) => Seek::Time(time_ms),
    }
}
