//! Sinks, their credentials and their start positions.

use super::work::{ApplyContext, Decided, check_revision, reject};
use super::{cascade, coverage, cursors, sink_history, sink_row, version};
use crate::command::{CreateSink, DeleteSink, SeekSink, SeekTarget, UpdateSink};
use crate::ids::{DOCUMENT_KEY_BYTES_MAX, NAME_BYTES_MAX, OrgId, SinkId};
use crate::outcome::Outcome;
use crate::record::{
    Cursor, FILTER_ENTRIES_MAX, Halt, HaltCause, SINK_SETTINGS_BYTES_MAX, SINK_TEXT_BYTES_MAX,
    SealedSecret, Sink, SinkFilter, SinkKind,
};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::{DELIVERY_FROM, REPAIR_FROM, SAFE_DEFAULTS_FROM};
use crate::{keys, query};

/// Creates an enabled sink with its cursor.
pub(super) fn create(work: &mut ApplyContext<'_>, command: CreateSink) -> Decided {
    let CreateSink {
        org_id,
        sink_id,
        sink_type,
        filter,
        start,
        credentials,
        order,
        attempts_max,
        name,
        unwrap_value,
        device_time,
        payload,
        redaction,
    } = command;
    if SinkId::parse(sink_id.as_str()).is_err() {
        return reject(Message::InvalidSinkId);
    }
    check_sink_type(&sink_type)?;
    check_filter(&filter)?;
    let organization = work.parent_organization(&org_id)?;
    if query::sink(&work.rows, &org_id, &sink_id)?.is_some() {
        return reject(Message::SinkExists { org: org_id, sink: sink_id });
    }
    let mut counters = query::counters(&work.rows, &org_id)?;
    let max = organization.quotas.max_cdc_sinks;
    if counters.sinks >= max {
        return reject(Message::SinkQuota { org: org_id, max });
    }
    counters.sinks += 1;
    work.rows.put_record(Space::OrganizationCounters, keys::organization(&org_id), &counters)?;
    let mut cursor = Cursor::default();
    cursors::set_position(&mut cursor, SeekTarget::Start(start), &counters)?;
    if version::current(&work.rows)? >= REPAIR_FROM {
        cursor.origin = Some(cursor.acknowledged);
    }
    coverage::create(work, &org_id, &sink_id, &filter, cursor.acknowledged)?;
    cursors::write(work, &org_id, &sink_id, cursor)?;
    let mut sink = Sink {
        sink_id,
        org_id,
        sink_type,
        enabled: true,
        created_at: work.entry.now,
        revision: work.entry.index,
        filter,
        order,
        attempts_max: attempts_max.filter(|attempts| *attempts > 0),
        halt: None,
        changed: None,
        name: None,
        credentials_set_at: None,
        unwrap_value,
        device_time,
        payload,
        redaction: redaction.filter(|redaction| !redaction.is_empty()),
    };
    if let Some(credentials) = credentials {
        write_credentials(work, &mut sink, credentials)?;
    }
    if let Some(name) = name {
        rename(work, &mut sink, name)?;
    }
    write(work, sink)
}

/// Updates a sink.
pub(super) fn update(work: &mut ApplyContext<'_>, command: UpdateSink) -> Decided {
    let UpdateSink {
        org_id,
        sink_id,
        expected_revision,
        enabled,
        sink_type,
        filter,
        credentials,
        order,
        attempts_max,
        name,
        unwrap_value,
        device_time,
        payload,
        redaction,
    } = command;
    let mut sink = sink_row::existing(work, &org_id, &sink_id)?;
    check_revision(expected_revision, sink.revision)?;
    if sink.enabled && (sink_type.is_some() || credentials.is_some() || filter.is_some()) {
        sink_history::reset(work, &sink)?;
    }
    if let Some(sink_type) = sink_type {
        if sink_type.name() != sink.sink_type.name() {
            return reject(Message::SinkTypeImmutable);
        }
        check_sink_type(&sink_type)?;
        sink.sink_type = sink_type;
    }
    if let Some(filter) = filter {
        check_filter(&filter)?;
        sink.filter = filter;
    }
    if let Some(credentials) = credentials {
        write_credentials(work, &mut sink, credentials)?;
    }
    if let Some(name) = name {
        rename(work, &mut sink, name)?;
    }
    sink.order = order.or(sink.order);
    sink.unwrap_value = unwrap_value.or(sink.unwrap_value);
    sink.device_time = device_time.or(sink.device_time);
    sink.payload = payload.or(sink.payload);
    sink.redaction = redaction.or(sink.redaction).filter(|redaction| !redaction.is_empty());
    sink.attempts_max = attempts_max.or(sink.attempts_max).filter(|attempts| *attempts > 0);
    match enabled {
        Some(true) if !sink.enabled => resume(work, sink),
        Some(false) if sink.enabled => halt(work, sink, HaltCause::Paused),
        _ => write(work, sink),
    }
}

/// Re-enables a halted sink.
pub(super) fn resume(work: &mut ApplyContext<'_>, sink: Sink) -> Decided {
    let cursor = query::cursor(&work.rows, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
    let trimmed = query::counters(&work.rows, &sink.org_id)?.journal_trimmed;
    // A sink that was halted while it received snapshots hasn't missed the events that those replace.
    if cursor.needs_journal_after() < trimmed || !work.has_version(SAFE_DEFAULTS_FROM)? {
        cursors::catch_up_with_trimming(work, &sink.org_id, &sink.sink_id)?;
    }
    sink_history::reset(work, &sink)?;
    write(work, Sink { enabled: true, halt: None, ..sink })
}

/// Stops delivery to a sink, so that the leader may trim its events if it must.
pub(super) fn halt(work: &mut ApplyContext<'_>, sink: Sink, cause: HaltCause) -> Decided {
    let is_recorded = version::current(&work.rows)? >= DELIVERY_FROM;
    let halt = is_recorded.then_some(Halt { cause, since: work.entry.now });
    write(work, Sink { enabled: false, halt, ..sink })
}

/// Moves a sink's cursor. The sink gets a new revision, so that the leader restarts its worker.
pub(super) fn seek(work: &mut ApplyContext<'_>, command: &SeekSink) -> Decided {
    let SeekSink { org_id, sink_id, expected_revision, to } = command;
    let sink = sink_row::existing(work, org_id, sink_id)?;
    check_revision(*expected_revision, sink.revision)?;
    let mut cursor = query::cursor(&work.rows, org_id, sink_id)?.unwrap_or_default();
    let from = cursor.acknowledged;
    cursors::set_position(&mut cursor, *to, &query::counters(&work.rows, org_id)?)?;
    coverage::record_move(work, &sink, from, cursor.acknowledged)?;
    cursor.round = Some(work.entry.index);
    cursor.origin = cursor.origin.map(|origin| origin.min(cursor.acknowledged));
    cursors::write(work, org_id, sink_id, cursor)?;
    sink_history::reset(work, &sink)?;
    write(work, sink)
}

/// Deletes a sink with its credentials, cursor and dead letters.
pub(super) fn delete(work: &mut ApplyContext<'_>, command: &DeleteSink) -> Decided {
    let DeleteSink { org_id, sink_id, expected_revision } = command;
    let sink = sink_row::existing(work, org_id, sink_id)?;
    check_revision(*expected_revision, sink.revision)?;
    coverage::record_deletion(work, &sink)?;
    cascade::delete_sink(&mut work.rows, org_id, sink_id)?;
    let mut counters = query::counters(&work.rows, org_id)?;
    counters.sinks = counters.sinks.saturating_sub(1);
    work.rows.put_record(Space::OrganizationCounters, keys::organization(org_id), &counters)?;
    work.effects.configuration = true;
    work.effects.sinks = true;
    work.effects.cursors = true;
    Ok(Outcome::Done)
}

/// Sets a sink's name, which must be unique in its organization. An empty name removes the existing one.
fn rename(work: &ApplyContext<'_>, sink: &mut Sink, name: String) -> Decided<()> {
    if name.len() > NAME_BYTES_MAX {
        return reject(Message::SinkNameLength { bytes: name.len() });
    }
    let has_name = |other: &&Sink| {
        other.sink_id != sink.sink_id
            && other.name.as_ref().is_some_and(|taken| taken.eq_ignore_ascii_case(&name))
    };
    if let Some(other) =
        query::sinks(&work.rows, &sink.org_id, None, usize::MAX)?.iter().find(has_name)
    {
        return reject(Message::SinkNameTaken { sink: other.sink_id.clone(), name });
    }
    sink.name = Some(name).filter(|name| !name.is_empty());
    Ok(())
}

fn write(work: &mut ApplyContext<'_>, mut sink: Sink) -> Decided {
    sink.revision = work.entry.index;
    sink.changed = work.last_change()?;
    work.rows.put_record(Space::Sink, keys::sink(&sink.org_id, &sink.sink_id), &sink)?;
    work.effects.configuration = true;
    work.effects.sinks = true;
    Ok(Outcome::Sink(Box::new(sink)))
}

/// Stores a sink's credentials. They are encrypted for one record version, so only one of two concurrent
/// writers succeeds, and an older envelope can't be replayed.
fn write_credentials(
    work: &mut ApplyContext<'_>,
    record: &mut Sink,
    credentials: SealedSecret,
) -> Decided<()> {
    record.credentials_set_at = work.last_change()?.map(|change| change.at);
    let org = &record.org_id;
    let sink = &record.sink_id;
    let stored = query::sink_credentials(&work.rows, org, sink)?;
    let next = stored.map_or(1, |stored| stored.record_version.saturating_add(1));
    if credentials.record_version != next {
        let version = credentials.record_version;
        return reject(Message::CredentialsVersion { next, version });
    }
    Ok(work.rows.put_record(Space::SinkCredentials, keys::sink(org, sink), &credentials)?)
}

fn check_sink_type(kind: &SinkKind) -> Decided<()> {
    let fits = |text: &str| text.len() <= SINK_TEXT_BYTES_MAX;
    let begins = |url: &str, schemes: &[&str]| schemes.iter().any(|s| url.starts_with(s));
    match kind {
        // The name becomes a directory, so it must not be able to escape the sink root.
        SinkKind::File { name } if OrgId::parse(name).is_err() => {
            reject(Message::InvalidFileSinkName)
        }
        SinkKind::Webhook { url } if !fits(url) || !begins(url, &["https://", "http://"]) => {
            reject(Message::InvalidWebhookUrl)
        }
        SinkKind::Nats { url, .. }
            if !fits(url) || !(url.is_empty() || begins(url, &["nats://", "tls://"])) =>
        {
            reject(Message::InvalidNatsUrl)
        }
        SinkKind::Nats { subject_prefix, .. }
            if !fits(subject_prefix) || !subject_prefix.split('.').all(is_subject_token) =>
        {
            reject(Message::InvalidSubjectPrefix)
        }
        SinkKind::Described { kind, settings, .. }
            if !fits(kind) || settings.len() > SINK_SETTINGS_BYTES_MAX =>
        {
            reject(Message::SinkSettingsSize)
        }
        SinkKind::File { .. }
        | SinkKind::Webhook { .. }
        | SinkKind::Nats { .. }
        | SinkKind::Described { .. } => Ok(()),
    }
}

fn is_subject_token(token: &str) -> bool {
    !token.is_empty() && token.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_' || b == b'-')
}

fn check_filter(filter: &SinkFilter) -> Decided<()> {
    let fits = |text: &str, max| (1..=max).contains(&text.len());
    let prefixes = filter.key_prefixes.as_deref().unwrap_or_default();
    if prefixes.len() > FILTER_ENTRIES_MAX
        || !prefixes.iter().all(|prefix| fits(prefix, DOCUMENT_KEY_BYTES_MAX))
    {
        return reject(Message::InvalidFilterPrefixes);
    }
    if filter.app_ids.len() <= FILTER_ENTRIES_MAX
        && filter.collections.len() <= FILTER_ENTRIES_MAX
        && filter.app_ids.iter().all(|app| fits(app.as_str(), NAME_BYTES_MAX))
        && filter.collections.iter().all(|name| fits(name, DOCUMENT_KEY_BYTES_MAX))
    {
        return Ok(());
    }
    reject(Message::InvalidFilterEntries)
}
