//! Which figures the pages show, and what they call them.

use serde_json::Value;

use super::section::{Figure, Section, Table, side};
use crate::report::OURS;

fn ours(row: &Value) -> Option<f64> {
    row["ours"].as_f64()
}

fn theirs(row: &Value) -> Option<f64> {
    row["theirs"].as_f64()
}

fn our_p99(row: &Value) -> Option<f64> {
    side(row, OURS)?["latency_p99_ms"].as_f64()
}

fn their_p99(row: &Value) -> Option<f64> {
    side(row, row["opponent"].as_str()?)?["latency_p99_ms"].as_f64()
}

/// Returns the number of cores that the gateway's nodes keep busy.
fn cores(row: &Value) -> Option<f64> {
    Some(side(row, OURS)?["cpu"]["servers_us"].as_f64()? * ours(row)? / 1e6)
}

const DELIVERY_COLUMNS: &[(&str, Figure)] = &[
    ("Events per second", ours),
    ("The client alone, events per second", theirs),
    ("CPU time per event, µs", |row| row["cpu_seconds_per_million"].as_f64()),
    ("p99 at 5,000 per second, ms", |row| row["live_p99_ms"].as_f64()),
];

/// All sections.
pub(super) const SECTIONS: &[Section] = &[
    Section {
        name: "site",
        tables: &[
            Table {
                subject: "Short runs",
                columns: &[("Into Postgres", ours), ("Into files", theirs)],
                lines: &[("Most devices with a p99 of at most 250 ms", "fleet/site/capacity")],
            },
            Table {
                subject: "15 minutes into Postgres",
                columns: &[("Result", ours)],
                lines: &[("p99 latency in the worst minute, ms", "fleet/site/sustained")],
            },
        ],
    },
    Section {
        name: "sizes",
        tables: &[Table {
            subject: "Devices",
            columns: &[
                ("Median, ms", |row| side(row, OURS)?["latency_p50_ms"].as_f64()),
                ("p99, ms", our_p99),
                ("Cores used by the three nodes", cores),
                ("automerge-repo, p99 in ms", |row| {
                    side(row, "automerge-repo")?["latency_p99_ms"].as_f64()
                }),
            ],
            lines: &[
                ("100", "fleet/size/100-devices"),
                ("250", "fleet/size/250-devices"),
                ("500", "fleet/size/500-devices"),
                ("1,000", "fleet/size/1000-devices"),
                ("1,500", "fleet/size/1500-devices"),
                ("2,000", "fleet/size/2000-devices"),
                ("2,500", "fleet/size/2500-devices"),
            ],
        }],
    },
    Section {
        name: "steady",
        tables: &[Table {
            subject: "With 1,000 devices",
            columns: &[("Result", ours)],
            lines: &[
                (
                    "p99 latency of a formation with half of the devices, ms",
                    "fleet/large-formation",
                ),
                (
                    "p99 latency of the other formations meanwhile, ms",
                    "fleet/large-formation/others",
                ),
                (
                    "Time until every device delivers again after the leader is killed, s",
                    "fleet/failover",
                ),
                ("The leader's CPU time per change, µs", "fleet/steady/leader-cpu"),
                ("The same if each device writes only every 5 s, µs", "fleet/infrequent"),
                ("The leader's memory, MiB", "fleet/steady/leader-memory"),
            ],
        }],
    },
    Section {
        name: "sync-servers",
        tables: &[Table {
            subject: "Compared with",
            columns: &[
                ("Three gateway nodes, µs per change", ours),
                ("The other server, µs per change", theirs),
            ],
            lines: &[
                ("automerge-repo, on Node.js", "fleet/automerge-repo"),
                ("samod, in Rust, with 100 devices", "fleet/samod"),
            ],
        }],
    },
    Section {
        name: "floor",
        tables: &[Table {
            subject: "Per change, with 1,000 devices",
            columns: &[("Three gateway nodes", ours), ("The floor", theirs)],
            lines: &[
                ("CPU time, µs", "fleet/floor"),
                ("UDP datagrams, in both directions", "fleet/steady/datagrams"),
            ],
        }],
    },
    Section {
        name: "relays",
        tables: &[Table {
            subject: "Devices that relay",
            columns: &[
                ("The leader's CPU time per write, µs", ours),
                ("The same without relays, µs", theirs),
            ],
            lines: &[
                ("Every 5 s, as peat-mesh does", "fleet/relays/polling"),
                ("Immediately, as peat-node does", "fleet/relays/flooding"),
            ],
        }],
    },
    Section {
        name: "age",
        tables: &[
            Table {
                subject: "CPU time per change, all nodes",
                columns: &[("Old documents, µs", ours), ("New documents, µs", theirs)],
                lines: &[
                    ("Single changes, after an hour at 100 per second", "mesh/hour/gentle"),
                    ("Whole histories, after that hour", "mesh/hour/peat-mesh-0.6"),
                    ("Single changes, after 100,000 to one document", "fleet/age"),
                ],
            },
            Table {
                subject: "A history of 100,000 changes",
                columns: &[("Result", ours)],
                lines: &[(
                    "Share of a core that the leader uses while a device keeps resending it, %",
                    "fleet/age/resend",
                )],
            },
        ],
    },
    Section {
        name: "footprint",
        tables: &[Table {
            subject: "Measurement",
            columns: &[("Result", ours)],
            lines: &[
                (
                    "The leader's peak memory with a million documents, MiB",
                    "fleet/memory/documents",
                ),
                (
                    "Frequently updated documents per GiB of the memory budget",
                    "fleet/memory/hot-documents",
                ),
                (
                    "The leader's memory per formation without devices, MiB",
                    "fleet/memory/idle-formation",
                ),
                ("Disk space per change on each node, bytes", "fleet/disk"),
                ("Share of a core that three idle nodes use, %", "fleet/idle-cluster"),
            ],
        }],
    },
    Section {
        name: "backlog",
        tables: &[
            Table {
                subject: "A device that returns with 20,000 documents",
                columns: &[("To the gateway", ours), ("To another device", theirs)],
                lines: &[("Documents per second", "mesh/returning-node")],
            },
            Table {
                subject: "Meanwhile",
                columns: &[("Largest gateway node", ours), ("The device", theirs)],
                lines: &[("Additional memory, MiB", "mesh/returning-node/memory")],
            },
        ],
    },
    Section {
        name: "links",
        tables: &[Table {
            subject: "Measurement",
            columns: &[("With the gateway", ours), ("With another device", theirs)],
            lines: &[
                ("Traffic in an idle hour, KB", "links/idle-hour"),
                ("Traffic of six writes in three minutes, KB", "links/six-writes"),
                ("Traffic after a reconnect, KB", "links/reconnect"),
                ("Traffic of a second device with the same documents, KB", "links/second-device"),
                ("Traffic after a failover, KB", "links/failover"),
                ("A command at 9.6 kbit/s, s", "links/command"),
                ("A command behind a backlog at 9.6 kbit/s, s", "links/command-during-backlog"),
                ("A document of 30 KB at 9.6 kbit/s with 5 % loss, s", "links/large-document"),
                (
                    "Contacts of 20 s that a backlog takes at 64 kbit/s with 5 % loss",
                    "links/short-contacts",
                ),
            ],
        }],
    },
    Section {
        name: "delivery",
        tables: &[Table {
            subject: "Sink",
            columns: DELIVERY_COLUMNS,
            lines: &[
                ("Kafka", "delivery/kafka"),
                ("Kafka Connect's file source, for comparison", "delivery/kafka-connect"),
                ("NATS", "delivery/nats"),
                ("Redis", "delivery/redis"),
                ("Webhook, in batches of 500", "delivery/webhook-batches"),
                ("Webhook, one event per request", "delivery/webhook-singly"),
                ("Files", "delivery/file"),
            ],
        }],
    },
    Section {
        name: "mqtt",
        tables: &[Table {
            subject: "Sink",
            columns: DELIVERY_COLUMNS,
            lines: &[
                ("MQTT", "delivery/mqtt"),
                ("The library without batches, for comparison", "delivery/mqtt-library"),
            ],
        }],
    },
    Section {
        name: "postgres",
        tables: &[Table {
            subject: "Sink",
            columns: DELIVERY_COLUMNS,
            lines: &[("Postgres", "delivery/postgres")],
        }],
    },
    Section {
        name: "payload",
        tables: &[Table {
            subject: "Load",
            columns: &[
                ("`state`, events per second", ours),
                ("`patches`, events per second", theirs),
                ("`state`, µs per event", |row| row["cpu_us"]["state"].as_f64()),
                ("`patches`, µs per event", |row| row["cpu_us"]["patches"].as_f64()),
            ],
            lines: &[
                ("A backlog, short history", "payload/backlog/short-history"),
                ("A backlog, long history", "payload/backlog/long-history"),
                ("One write at a time, short history", "payload/live/short-history"),
                ("One write at a time, long history", "payload/live/long-history"),
            ],
        }],
    },
    Section {
        name: "query",
        tables: &[
            Table {
                subject: "Query",
                columns: &[("First page, ms", ours)],
                lines: &[
                    (
                        "A filter that a fifth of the documents match, with an empty cache",
                        "query/common/cold",
                    ),
                    ("The same, sorted, with an empty cache", "query/sorted/cold"),
                    ("The same, sorted", "query/sorted/cached"),
                    ("A filter that only the last document matches", "query/rare/cached"),
                    ("Text search, with the total", "query/text/cached"),
                    ("A bounding box, with the total", "query/box/cached"),
                ],
            },
            Table {
                subject: "A device's write to a file",
                columns: &[("p99, ms", |row| row["p99"].as_f64())],
                lines: &[
                    ("Without queries", "query/writes/alone"),
                    ("While the leader answers sorted queries", "query/writes/beside-queries"),
                ],
            },
        ],
    },
    Section {
        name: "scaling",
        tables: &[Table {
            subject: "Operation",
            columns: &[
                ("The larger site, ms", ours),
                ("Relative to the smaller one", |row| row["ratio"].as_f64()),
            ],
            lines: &[
                ("Export 100,000 documents as CSV", "scaling/documents/export/csv"),
                ("List them, all pages", "scaling/documents/list"),
                ("Export them sorted by a field", "scaling/documents/export/sorted"),
                ("Query them in that order, all pages", "scaling/documents/query/sorted"),
                ("Export them as of a past time", "scaling/documents/export/past"),
                ("Export a track of 99,000 positions", "scaling/track/export/csv"),
                ("Its newest 1,000 positions, for the map", "scaling/ui/trail"),
                ("The first 1,000 markers of the map", "scaling/ui/map"),
                ("Snapshot into files", "scaling/file/snapshot"),
                ("Backfill into files", "scaling/file/backfill"),
                ("Snapshot into Postgres", "scaling/postgres/snapshot"),
                ("Backfill into Postgres", "scaling/postgres/backfill"),
                ("`psql` copies the same rows", "scaling/postgres/psql"),
                ("`sink verify`", "scaling/postgres/verify"),
                ("Expire the documents", "scaling/documents/expire"),
                ("Import 10,000 devices", "scaling/devices/import"),
                ("Export 100,000 audit entries", "scaling/audit/export"),
                ("Verify them", "scaling/audit/verify"),
                ("Save a snapshot of the cluster", "scaling/snapshot/save"),
                ("Restore it", "scaling/snapshot/restore"),
            ],
        }],
    },
    Section {
        name: "inventory",
        tables: &[Table {
            subject: "Devices",
            columns: &[("ms", ours)],
            lines: &[
                ("The first page and the total of a selector", "inventory/selected/page"),
                ("All 2,500 that it matches", "inventory/selected/all"),
                ("All", "inventory/all"),
                ("All, as CSV", "inventory/export"),
            ],
        }],
    },
    Section {
        name: "enrollment",
        tables: &[Table {
            subject: "Enrollment",
            columns: &[("Per second", ours), ("p99, ms", |row| row["p99_ms"].as_f64())],
            lines: &[
                ("In an open formation", "enrollment/0-entries"),
                ("The same with 100,000 audit entries", "enrollment/100000-entries"),
                ("The same with a million audit entries", "enrollment/1000000-entries"),
                ("With an identity provider's token", "enrollment/provider-token"),
            ],
        }],
    },
    Section {
        name: "api",
        tables: &[
            Table {
                subject: "Requests",
                columns: &[
                    ("peat-gateway, per second", ours),
                    ("etcd, per second", theirs),
                    ("peat-gateway, p99 in ms", our_p99),
                    ("etcd, p99 in ms", their_p99),
                ],
                lines: &[
                    ("Writes, 1 client", "write/1-client"),
                    ("Writes, 64 clients", "write/64-clients"),
                    ("Writes, 256 clients", "write/256-clients"),
                    ("Linearizable reads, 64 clients", "read/linearizable/64-clients"),
                    ("Linearizable reads, 256 clients", "read/linearizable/256-clients"),
                    ("Stale reads, 64 clients", "read/stale/64-clients"),
                    ("Stale reads, 256 clients", "read/stale/256-clients"),
                ],
            },
            Table {
                subject: "Time without an acknowledged write",
                columns: &[("peat-gateway, ms", ours), ("etcd, ms", theirs)],
                lines: &[
                    ("The leader is killed", "failover"),
                    ("The leader is stopped gracefully", "planned-leader-change"),
                ],
            },
        ],
    },
    Section {
        name: "journal",
        tables: &[
            Table {
                subject: "Appends of 512 bytes",
                columns: &[
                    ("peat-gateway, per second", ours),
                    ("JetStream, per second", theirs),
                    ("peat-gateway, p99 in ms", our_p99),
                    ("JetStream, p99 in ms", their_p99),
                ],
                lines: &[
                    ("200 in flight", "journal/4x50-in-flight"),
                    ("2,000 in flight", "journal/4x500-in-flight"),
                ],
            },
            Table {
                subject: "From one device to a file",
                columns: &[("Changes per second", ours), ("p99, ms", our_p99)],
                lines: &[
                    ("Live changes", "mesh-to-file-sink"),
                    ("A backlog of 25,000 changes", "mesh-to-file-sink/backlog"),
                ],
            },
        ],
    },
    Section {
        name: "large-state",
        tables: &[Table {
            subject: "Measurement",
            columns: &[("A million records", ours), ("10,000 records", theirs)],
            lines: &[
                ("Writes per second", "large-state/writes"),
                ("Time until a restarted node is ready, s", "large-state/restart"),
                ("The same after a crash, s", "large-state/restart-after-kill"),
                ("Memory of an idle node, MiB", "large-state/memory"),
            ],
        }],
    },
];
