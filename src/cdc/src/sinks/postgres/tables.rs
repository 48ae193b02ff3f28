//! The sink's tables (`tables.sql`) and SQL statements. Rows are sent as one JSON array per statement.

use tokio_postgres::{Client, Error, Statement};

const TABLES: &str = include_str!("tables.sql");

const FOUND: &str = "
    SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = $1),
           (SELECT count(*) = 3 FROM pg_tables WHERE schemaname = $1 AND tablename IN ('events', 'documents', 'positions'))";

const OUTDATED: &str = "
    SELECT app_id, document_id
    FROM json_to_recordset($1::text::json) AS sent (org_id text, app_id text, document_id text, sequence bigint)
    WHERE sent.sequence > coalesce((
        SELECT content_sequence FROM {schema}.documents kept
        WHERE (kept.org_id, kept.app_id, kept.document_id) = (sent.org_id, sent.app_id, sent.document_id)), 0)";

const POSITION: &str = "
    INSERT INTO {schema}.positions AS kept (writer, sequence) VALUES ($1, $2)
    ON CONFLICT (writer) DO UPDATE SET sequence = greatest(kept.sequence, excluded.sequence)
    RETURNING sequence";

const EVENTS: &str = "
    INSERT INTO {schema}.events
        (sequence, event_id, org_id, app_id, document_id, document_sequence, kind, change_hash, actor_id, observed_at, patches
         {provenance})
    SELECT sequence, event_id, org_id, app_id, document_id, document_sequence, kind, change_hash, actor_id,
           to_timestamp(timestamp_ms / 1000), patches {provenance}
    FROM jsonb_to_recordset($1::text::jsonb) AS sent (
        sequence bigint, event_id text, org_id text, app_id text, document_id text, document_sequence bigint, kind text,
        change_hash text, actor_id text, timestamp_ms float8, patches jsonb,
        received_from text, diverged boolean, versions jsonb)
    ON CONFLICT DO NOTHING";

/// The columns of `events` that tables created by earlier releases lack.
const PROVENANCE: &str = ", received_from, diverged, versions";

const PROVENANCE_WRITABLE: &str = "
    SELECT count(*) = 3 FROM pg_attribute
    WHERE attrelid = $1::text::regclass AND attname IN ('received_from', 'diverged', 'versions')
      AND has_column_privilege(attrelid, attnum, 'INSERT')";

/// One implicit transaction. While `ALTER TABLE` waits for its lock, it blocks every other query on
/// the table, so it gives up early.
const ADD_PROVENANCE: &str = "
    SET LOCAL lock_timeout = '2s';
    ALTER TABLE {schema}.events
        ADD COLUMN IF NOT EXISTS received_from text,
        ADD COLUMN IF NOT EXISTS diverged boolean,
        ADD COLUMN IF NOT EXISTS versions jsonb";

const CONTENTS: &str = "
    INSERT INTO {schema}.documents AS kept
        (org_id, app_id, document_id, sequence, event_id, content_sequence, modified_at, deleted, content)
    SELECT org_id, app_id, document_id, sequence, event_id, content_sequence, to_timestamp(modified_ms / 1000),
           content IS NULL, content::jsonb
    FROM json_to_recordset($1::text::json) AS sent (
        org_id text, app_id text, document_id text, sequence bigint, event_id text, content_sequence bigint,
        modified_ms float8, content text)
    ON CONFLICT (org_id, app_id, document_id) DO UPDATE
    SET (sequence, event_id, content_sequence, modified_at, deleted, content) =
        (excluded.sequence, excluded.event_id, excluded.content_sequence, excluded.modified_at, excluded.deleted, excluded.content)
    WHERE kept.content_sequence < excluded.content_sequence";

const NEWEST_EVENTS: &str = "
    UPDATE {schema}.documents kept SET sequence = sent.sequence, event_id = sent.event_id
    FROM json_to_recordset($1::text::json) AS sent (org_id text, app_id text, document_id text, sequence bigint, event_id text)
    WHERE (kept.org_id, kept.app_id, kept.document_id) = (sent.org_id, sent.app_id, sent.document_id)
      AND kept.sequence < sent.sequence";

/// The statements, prepared on one connection.
pub(super) struct Statements {
    /// Finds the documents whose rows don't reflect the given events yet.
    pub(super) outdated: Statement,
    /// Advances a writer's position, locks its row until the transaction ends, and returns the position.
    pub(super) position: Statement,
    /// Inserts a batch into the events table.
    pub(super) events: Statement,
    /// Writes the current content of a batch's documents.
    pub(super) contents: Statement,
    /// Records the latest event for documents whose content was already up to date.
    pub(super) newest_events: Statement,
}

impl Statements {
    /// Creates the schema and tables if they are missing, and prepares the statements. Fails if a table lacks
    /// a required column.
    pub(super) async fn prepare(client: &Client, schema: &str) -> Result<Self, Error> {
        let quoted = format!("\"{}\"", schema.replace('"', "\"\""));
        let in_schema = |sql: &str| sql.replace("{schema}", &quoted);
        // `IF NOT EXISTS` requires the CREATE privilege even if the object already exists.
        let found = client.query_one(FOUND, &[&schema]).await?;
        if !found.try_get::<_, bool>(0)? {
            client.batch_execute(&in_schema("CREATE SCHEMA IF NOT EXISTS {schema}")).await?;
        }
        if !found.try_get::<_, bool>(1)? {
            client.batch_execute(&in_schema(TABLES)).await?;
        }
        let insert = |columns| in_schema(&EVENTS.replace("{provenance}", columns));
        // Prepared first, so that an unrelated table named `events` fails here and isn't altered.
        let mut events = client.prepare(&insert("")).await?;
        let has_provenance = async || {
            let table = in_schema("{schema}.events");
            client.query_one(PROVENANCE_WRITABLE, &[&table]).await?.try_get::<_, bool>(0)
        };
        let mut altered = Ok(());
        if !has_provenance().await? {
            altered = client.batch_execute(&in_schema(ADD_PROVENANCE)).await;
        }
        if has_provenance().await? {
            events = client.prepare(&insert(PROVENANCE)).await?;
        } else {
            tracing::warn!(
                schema,
                error = altered.as_ref().err().map(super::client::error_message),
                "can't add or write the columns received_from, diverged and versions of the Postgres table events; writing events without them"
            );
        }
        Ok(Self {
            outdated: client.prepare(&in_schema(OUTDATED)).await?,
            position: client.prepare(&in_schema(POSITION)).await?,
            events,
            contents: client.prepare(&in_schema(CONTENTS)).await?,
            newest_events: client.prepare(&in_schema(NEWEST_EVENTS)).await?,
        })
    }
}
