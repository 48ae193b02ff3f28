//! A cached read equals a fresh one, and reads only the changes that are new.

use super::*;
use crate::cache::FOR_SINKS;
use crate::query::tests::numbers;

/// Stores a history whose newest event has this sequence in the journal.
fn stored(changes: &[Change], layout: Layout, sequence: u64) -> (MemoryRows, Document) {
    let ((org, app), key) = names();
    let rows = store(changes, layout);
    let row = &rows[&(Space::Document, keys::document(&org, &app, &key))];
    let mut head: Document = codec::decode_exact(row).unwrap();
    head.sequence = Some(sequence);
    head.document_sequence = changes.len() as u64;
    head.changes = head.document_sequence - head.base_sequence;
    (rows, head)
}

/// Makes a change that overwrites or edits objects, which the cache's states drop once they are overwritten.
fn edit(device: &mut AutoCommit, kind: usize, value: i64) {
    let nested = device.get(ROOT, "nested").unwrap().map(|(_, id)| id);
    match (kind, nested) {
        (0, Some(nested)) => device.put(nested, "n", value).unwrap(),
        (1, _) => drop(device.put_object(ROOT, "nested", ObjType::Map).unwrap()),
        (2, Some(_)) => device.delete(ROOT, "nested").unwrap(),
        _ => device.put(ROOT, "value", json!({"n": value}).to_string()).unwrap(),
    }
    device.commit();
}

#[test]
fn cached_content_equals_automerges_through_every_kind_of_event_and_eviction() {
    let ((org, app), key) = names();
    let other = AppId::from_trusted("other");
    for seed in 0..24 {
        let mut below = numbers(seed);
        let mut settings = FOR_SINKS;
        settings.bytes_max = [200, 4000, 1 << 20][seed as usize % 3];
        let cache = SinkCache::new(settings);
        let mut device = AutoCommit::new();
        let mut layout = Layout::default();
        let mut views = Vec::new();
        for step in 1..=40 {
            let count = device.get_changes(&[]).len();
            match below(14) {
                // The history is replaced, or deleted and written again, and its sequences start over.
                0 => {
                    device = AutoCommit::new();
                    layout = Layout::default();
                }
                1 if count > 0 => layout.checkpoint = Some(count),
                2 if count > 0 => layout = Layout { base: Base::Saved(count), checkpoint: None },
                3 if count > 0 => layout = Layout { base: Base::Trimmed(count), checkpoint: None },
                4 => {
                    cache.forget(&org);
                    assert_eq!(cache.bytes(), 0, "seed {seed}");
                }
                _ => {}
            }
            let mut writers = [device.fork(), device.fork()];
            for (at, writer) in (0..).zip(writers.iter_mut().take(1 + below(2))) {
                edit(writer, below(5), 2 * step + at);
                device.merge(writer).unwrap();
            }
            let changes = device.get_changes(&[]);
            let expected = Content::of(&State::Automerge(automerge(&changes).into()));
            views.push((stored(&changes, layout, step as u64), expected));
            // A sink may skip events, or still have an older view than another.
            for _ in 0..below(3) {
                let age = usize::from(below(5) == 0) * below(views.len());
                let ((rows, head), expected) = &views[views.len() - 1 - age];
                let document =
                    StoredDocument { reader: rows, org: &org, app: &app, key: &key, head };
                assert_eq!(document.content().unwrap(), *expected, "seed {seed}, step {step}");
                assert_eq!(cache.content(document).unwrap(), *expected, "seed {seed}, step {step}");
                if below(6) == 0 {
                    // This formation has no rows, and competes for the memory.
                    let head = &Document { sequence: head.sequence, ..Document::default() };
                    let empty = cache.content(StoredDocument { app: &other, head, ..document });
                    assert_eq!(&*empty.unwrap().json, "{}");
                }
                assert!(cache.bytes() <= settings.bytes_max, "seed {seed}, step {step}");
            }
        }
    }
}

#[test]
fn a_change_reads_as_few_rows_in_an_old_document_as_in_a_new_one() {
    let ((org, app), key) = names();
    // Together, these changes are larger than the JSON that a query would cache.
    let changes = history(|device, at| device.put(ROOT, "text", format!("{at:2000}")).unwrap());
    let rows_read = |age: usize| {
        let cache = SinkCache::default();
        let read = |count: usize| {
            let (rows, mut head) = stored(&changes[..count], Layout::default(), count as u64);
            head.bytes = 2000 * count as u64;
            let reader = CountedRows::new(&rows, Space::DocumentChange);
            let document =
                StoredDocument { reader: &reader, org: &org, app: &app, key: &key, head: &head };
            assert!(cache.content(document).unwrap().json.contains(&format!(" {}\"", count - 1)));
            reader.count.get()
        };
        [age - 2, age - 1, age].map(read)[2]
    };
    assert_eq!(rows_read(230), rows_read(5));
}
