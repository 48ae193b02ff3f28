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
    PRIMARY KEY (org_id, app_id, document_id)
);

CREATE TABLE IF NOT EXISTS {schema}.positions (
    writer   text   PRIMARY KEY,
    sequence bigint NOT NULL
);

CREATE INDEX IF NOT EXISTS events_by_document ON {schema}.events (org_id, app_id, document_id, sequence);
CREATE INDEX IF NOT EXISTS events_by_time ON {schema}.events (observed_at);
CREATE INDEX IF NOT EXISTS documents_by_collection ON {schema}.documents (org_id, app_id, collection);
