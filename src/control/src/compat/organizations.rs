//! Organizations and their resources.

#![expect(deprecated, reason = "the released methods take the deprecated types")]

use peat_gateway_api_types::{
    AffectedDevice, CompletenessStatus, DeletionPreview, DocumentChange, DocumentCounts,
    DocumentView, FlowSeries, FormationCompleteness, SearchHit, SummaryView, Usage,
};
use peat_gateway_cdc::sinks::credentials::SecretText;
use peat_gateway_state::command::QuotaChanges;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{
    Attempt, DeadLetter, DeadLetterSelector, Formation, Organization, Sink,
};

use crate::devices::disconnections::Action;
use crate::devices::presence::{Device, DeviceFilter, KnownPeer};
use crate::documents::ReadOptions;
use crate::documents::listing::{Position, Selection};
use crate::formations::mesh_address::MeshAddresses;
use crate::formations::{FormationChanges, MeshCredentials, NewFormation, SharedKey};
use crate::monitoring::watch::{Topic, Watcher};
use crate::organizations::journal::{Follower, Tail};
use crate::organizations::removal::Part;
use crate::requests::scope::{PageCursor, Scope};
use crate::sinks::dead_letters::DeadLetterWithEvent;
use crate::sinks::status::{Progress, SinkStatus};
use crate::sinks::{NewSink, Seek, SinkChanges, WrittenSink};
use crate::{Call, Error, Page, Reply, Service};

delegate! {
    async:
    completeness(call: &Call, scope: Scope, after: Option<&str>, limit: usize)
        -> Result<Reply<Page<FormationCompleteness>>, Error> = completeness.list;
    refresh_completeness() -> Result<Vec<FormationCompleteness>, Error> = completeness.refresh;
    affected_devices(call: &Call, formation: (&str, &str), action: Action)
        -> Result<Reply<Vec<AffectedDevice>>, Error> = disconnections.preview;
    document_changes(
        call: &Call, formation: (&str, &str), key: &str, before: Option<usize>, limit: usize
    ) -> Result<Reply<Vec<DocumentChange>>, Error> = documents.list_changes;
    documents(
        call: &Call, formation: (&str, &str), selection: Selection, position: Position,
        limit: usize
    ) -> Result<Reply<Page<SummaryView>>, Error> = documents.list;
    count_documents(call: &Call, formation: (&str, &str), selection: Selection)
        -> Result<Reply<DocumentCounts>, Error> = documents.count;
    document(call: &Call, org: &str, app: &str, key: &str, reading: ReadOptions)
        -> Result<Reply<DocumentView>, Error> = documents.get;
    flow(call: &Call, scope: Scope, since: u64, after: Option<&str>, limit: usize)
        -> Result<Reply<Page<FlowSeries>>, Error> = flow.list;
    mesh_credentials(call: &Call, org: &str, app: &str)
        -> Result<Reply<MeshCredentials>, Error> = formations.export_credentials;
    key_of_node_name(call: &Call, formation: (&str, &str), node_name: &str)
        -> Result<PublicKey, Error> = formations.derive_device_key;
    create_formation(call: &Call, org: &str, new: NewFormation)
        -> Result<Reply<Formation>, Error> = formations.create;
    attach_formation(call: &Call, org: &str, new: NewFormation, shared: &SharedKey)
        -> Result<Reply<Formation>, Error> = formations.attach;
    import_formation(call: &Call, org: &str, new: NewFormation, genesis: &SecretText)
        -> Result<Reply<Formation>, Error> = formations.import;
    formations(call: &Call, org: &str, after: Option<&str>, limit: usize)
        -> Result<Reply<Page<Formation>>, Error> = formations.list;
    formation(call: &Call, org: &str, app: &str)
        -> Result<Reply<Formation>, Error> = formations.get;
    update_formation(
        call: &Call, org: &str, app: &str, expected_revision: Option<u64>,
        changes: FormationChanges
    ) -> Result<Reply<Formation>, Error> = formations.update;
    delete_formation(call: &Call, org: &str, app: &str, expected_revision: Option<u64>)
        -> Result<Reply<()>, Error> = formations.delete;
    journal(call: &Call, org: &str, after: u64, limit: usize)
        -> Result<Reply<Tail>, Error> = journal.read;
    follow_journal(call: &Call, org: &str, after: Option<u64>)
        -> Result<Reply<Follower>, Error> = journal.follow;
    create_organization(call: &Call, id: &str, display_name: String, quotas: QuotaChanges)
        -> Result<Reply<Organization>, Error> = organizations.create;
    organizations(call: &Call, after: Option<&str>, limit: usize)
        -> Result<Reply<Page<Organization>>, Error> = organizations.list;
    organization(call: &Call, org: &str) -> Result<Reply<Organization>, Error> = organizations.get;
    update_organization(
        call: &Call, org: &str, expected_revision: Option<u64>, display_name: Option<String>,
        quotas: QuotaChanges
    ) -> Result<Reply<Organization>, Error> = organizations.update;
    delete_organization(call: &Call, org: &str, expected_revision: Option<u64>)
        -> Result<Reply<()>, Error> = organizations.delete;
    peers(call: &Call, formation: (&str, &str), after: Option<String>, limit: usize)
        -> Result<Reply<Page<KnownPeer>>, Error> = presence.list_peers;
    devices(call: &Call, scope: Scope, filter: DeviceFilter, after: PageCursor, limit: usize)
        -> Result<Reply<Page<Device>>, Error> = presence.list_devices;
    removal(call: &Call, org: &str, part: Part, expected_revision: Option<u64>)
        -> Result<Reply<DeletionPreview>, Error> = deletions.preview;
    search(call: &Call, text: &str) -> Result<Reply<Vec<SearchHit>>, Error> = search.find;
    sink_credential_names(call: &Call, sink: (&str, &str))
        -> Result<Reply<(Vec<&'static str>, Option<u64>)>, Error> = sinks.credential_names;
    letters(
        call: &Call, sink: (&str, &str), choice: &DeadLetterSelector, after: Option<u64>, limit: usize
    ) -> Result<Reply<Page<DeadLetter>>, Error> = dead_letters.list;
    letter(call: &Call, sink: (&str, &str), sequence: u64)
        -> Result<Reply<DeadLetterWithEvent>, Error> = dead_letters.get;
    redrive_letters(call: &Call, sink: (&str, &str), choice: DeadLetterSelector, dry_run: bool)
        -> Result<Reply<u64>, Error> = dead_letters.redrive;
    discard_letters(
        call: &Call, sink: (&str, &str), choice: DeadLetterSelector, reason: String, dry_run: bool
    ) -> Result<Reply<u64>, Error> = dead_letters.discard;
    create_sink(call: &Call, org: &str, new: NewSink)
        -> Result<Reply<WrittenSink>, Error> = sinks.create;
    sinks(call: &Call, org: &str, after: Option<&str>, limit: usize)
        -> Result<Reply<Page<Sink>>, Error> = sinks.list;
    sink(call: &Call, org: &str, sink: &str) -> Result<Reply<Sink>, Error> = sinks.get;
    update_sink(
        call: &Call, org: &str, sink_text: &str, expected_revision: Option<u64>,
        changes: SinkChanges
    ) -> Result<Reply<WrittenSink>, Error> = sinks.update;
    seek_sink(call: &Call, sink: (&str, &str), expected_revision: Option<u64>, seek: Seek)
        -> Result<Reply<Sink>, Error> = sinks.seek;
    delete_sink(call: &Call, org: &str, sink: &str, expected_revision: Option<u64>)
        -> Result<Reply<()>, Error> = sinks.delete;
    sink_progress(call: &Call, org: &str, sink: &str)
        -> Result<Reply<Progress>, Error> = sinks.progress;
    sink_status(call: &Call, sink: (&str, &str)) -> Result<Reply<SinkStatus>, Error> = sinks.status;
    sink_attempts(call: &Call, sink: (&str, &str))
        -> Result<Reply<Vec<Attempt>>, Error> = sinks.list_attempts;
    test_sink(call: &Call, sink: (&str, &str)) -> Result<Reply<Attempt>, Error> = sinks.test;
    test_new_sink(call: &Call, org: &str, new: NewSink)
        -> Result<Reply<Attempt>, Error> = sinks.test_new;
    usage(call: &Call, org: &str) -> Result<Reply<Usage>, Error> = quotas.usage;
    watch(call: Call, scope: Scope, topics: Vec<Topic>, after: Option<u64>)
        -> Result<Reply<Watcher>, Error> = watches.start;
}

delegate! {
    worst_completeness() -> Option<CompletenessStatus> = completeness.worst_status;
    mesh_addresses() -> &MeshAddresses = formations.mesh_addresses;
}
