CREATE TABLE IF NOT EXISTS {schema}.events (
    sequence          bigint      NOT NULL,
    event_id          text        NOT NULL,
    org_id            text        NOT NULL,
    app_id            text        NOT NULL,
    document_id       text        NOT NULL,
    document_sequence bigint      NOT NULL,
    kind              text        NOT NULL,
    change_hash       text        NOT NULL,
    actor_id          text        NOT NULL,
    observed_at       timestamptz NOT NULL,
    patches           jsonb,
    received_from     text,
    diverged          boolean,
    versions          jsonb,
    -- Set instead of `patches` if the sink's payload is `state`.
    op                text,
    before            jsonb,
    after             jsonb,
    -- The part of `document_id` before the first ':'.
    collection        text,
    -- The location after the event, if the sink has the option `device_time`.
    device_id         text,
    latitude          double precision,
    longitude         double precision,
    device_time       timestamptz,
    -- The sequence comes first, so that new rows go to the end of the index.
    PRIMARY KEY (sequence, event_id)
);

CREATE TABLE IF NOT EXISTS {schema}.documents (
    org_id           text        NOT NULL,
    app_id           text        NOT NULL,
    document_id      text        NOT NULL,
    -- The document's newest row in `events`.
    sequence         bigint      NOT NULL,
    event_id         text        NOT NULL,
    -- The newest event that the content contains: above `sequence` while the sink is behind.
    -- It is -1 in a row that another gateway wrote.
    content_sequence bigint      NOT NULL,
    modified_at      timestamptz NOT NULL,
    deleted          boolean     NOT NULL,
    content          jsonb,
    collection       text,
    device_id        text,
    latitude         double precision,
    longitude        double precision,
    device_time      timestamptz,
    PRIMARY KEY (org_id, app_id, document_id)
    -- With room in its page, an update of a row doesn't touch the indexes.
) WITH (fillfactor = 80);

CREATE TABLE IF NOT EXISTS {schema}.positions (
    writer   text   PRIMARY KEY,
    sequence bigint NOT NULL
);

CREATE TABLE IF NOT EXISTS {schema}.devices (
    org_id       text   NOT NULL,
    app_id       text   NOT NULL,
    -- The node ID, or else the endpoint ID.
    name         text   NOT NULL,
    endpoint_id  text,
    -- The IDs by which a document's key can name the device.
    ids          text[] NOT NULL,
    labels       jsonb  NOT NULL,
    state        text   NOT NULL,
    since        timestamptz,
    last_contact timestamptz,
    -- The sink that last wrote the row.
    sink_id      text   NOT NULL,
    PRIMARY KEY (org_id, app_id, name)
);
CREATE INDEX IF NOT EXISTS devices_by_id ON {schema}.devices USING gin (ids) WITH (fastupdate = off);

-- For tables that an earlier release created.
ALTER TABLE {schema}.events ADD IF NOT EXISTS device_id text, ADD IF NOT EXISTS latitude double precision,
    ADD IF NOT EXISTS longitude double precision, ADD IF NOT EXISTS device_time timestamptz;
ALTER TABLE {schema}.documents ADD IF NOT EXISTS device_id text, ADD IF NOT EXISTS latitude double precision,
    ADD IF NOT EXISTS longitude double precision, ADD IF NOT EXISTS device_time timestamptz;

CREATE INDEX IF NOT EXISTS events_by_device ON {schema}.events (device_id, coalesce(device_time, observed_at))
    WHERE latitude IS NOT NULL;
CREATE INDEX IF NOT EXISTS events_by_document ON {schema}.events (org_id, app_id, document_id, sequence);
CREATE INDEX IF NOT EXISTS events_by_time ON {schema}.events (observed_at);
CREATE INDEX IF NOT EXISTS documents_by_collection ON {schema}.documents (org_id, app_id, collection);

CREATE OR REPLACE VIEW {schema}.locations AS
SELECT d.org_id, d.app_id, split_part(d.document_id, ':', 1) AS collection, d.document_id, d.device_id,
       d.latitude, d.longitude, coalesce(d.device_time, d.modified_at) AS located_at, d.device_time,
       d.modified_at AS observed_at, device.name, device.labels, device.state
FROM {schema}.documents d
-- A node ID can contain '/' and ':', so everything after the collection is tried first.
CROSS JOIN substr(d.document_id, strpos(d.document_id, ':') + 1) AS whole_id
LEFT JOIN LATERAL (
    SELECT name, labels, state FROM {schema}.devices
    -- With '=', a planner that has no statistics yet reads all of the formation's devices for each document.
    WHERE ids && ARRAY[whole_id, d.device_id] AND (org_id, app_id) IS NOT DISTINCT FROM (d.org_id, d.app_id)
    ORDER BY whole_id = ANY (ids) DESC, name LIMIT 1) device ON true
WHERE d.latitude IS NOT NULL AND NOT d.deleted;

-- A backfill or a repair repeats a document's latest version as a snapshot, which is not another point.
CREATE OR REPLACE VIEW {schema}.tracks AS
SELECT DISTINCT org_id, app_id, split_part(document_id, ':', 1) AS collection, document_id, device_id,
       latitude, longitude, coalesce(device_time, observed_at) AS located_at, device_time, observed_at, sequence
FROM {schema}.events
WHERE latitude IS NOT NULL;
