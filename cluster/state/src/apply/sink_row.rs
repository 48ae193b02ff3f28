//! Finds a sink's row, and makes its worker start again. Every other part of `apply` can depend on this.

use super::work::{ApplyContext, Decided, echo, found};
use crate::ids::{OrgId, SinkId};
use crate::record::Sink;
use crate::rejection::Message;
use crate::space::Space;
use crate::{keys, query};

/// Returns a sink, or rejects the command.
pub(super) fn existing(work: &ApplyContext<'_>, org: &OrgId, sink: &SinkId) -> Decided<Sink> {
    let record = query::sink(&work.rows, org, sink)?;
    found(record, || Message::SinkNotFound { org: echo(org.as_str()), sink: echo(sink.as_str()) })
}

/// Gives a sink a new revision, at which its worker starts again from the committed state.
pub(super) fn reopen(work: &mut ApplyContext<'_>, sink: Sink) -> Decided<()> {
    let key = keys::sink(&sink.org_id, &sink.sink_id);
    work.rows.put_record(Space::Sink, key, &Sink { revision: work.entry.index, ..sink })?;
    work.effects.sinks = true;
    work.effects.configuration = true;
    Ok(())
}

/// Makes the sinks that hold an organization's application keys read them again.
pub(super) fn reopen_decrypting(work: &mut ApplyContext<'_>, org: &OrgId) -> Decided<()> {
    for sink in query::sinks(&work.rows, org, None, usize::MAX)? {
        if query::sink_decoding(&work.rows, org, &sink.sink_id)?.decrypt {
            reopen(work, sink)?;
        }
    }
    Ok(())
}
