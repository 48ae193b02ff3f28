//! The jobs whose cost grows with the data. Each runs once, and those that remove data come last.

use std::fmt::Write as _;
use std::process::Command;

use anyhow::{Context, ensure};
use axum::http::StatusCode;
use peat_gateway_cli::tool::write;
use serde_json::Value;
use tokio_util::task::AbortOnDropHandle;

use super::data::{KEY_MARK, devices, few};
use super::reads::list;
use super::site::Site;
use crate::delivery::fresh_name;
use crate::pipeline::Tail;

/// The tables in which a Postgres sink has a row for each document.
const TABLES: [&str; 2] = ["events", "documents"];
/// The size of the change index below which a track counts as trimmed. Its newest 256 events stay, and take half of this.
const TRIMMED_INDEX_BYTES_MAX: u64 = 64 << 10;
/// The jobs that a single command waits for.
const COMMANDS: [(&str, &str); 6] = [
    ("snapshot/save", "snapshot save cluster.snapshot"),
    ("snapshot/inspect", "snapshot inspect cluster.snapshot"),
    ("snapshot/restore", "snapshot restore cluster.snapshot --data-dir restored"),
    ("formations/diff", "diff -f many.yaml"),
    ("devices/import", "enrollment import field devices.csv --org long --label team"),
    ("devices/tokens", "enrollment import field devices.csv --org long --results tokens.csv"),
];

/// Measures all jobs.
pub(super) async fn measure(site: &mut Site<'_>, documents: usize) -> anyhow::Result<()> {
    file_sink(site, documents).await?;
    match site.arguments.servers.postgres.clone() {
        Some(url) => postgres_sink(site, &url, documents).await?,
        None => write("postgres/… NOT RUN: no server is configured; .ci/bench starts one\n")?,
    }
    dead_letters(site, documents).await?;

    let mut inventory = "name,team\n".to_owned();
    (0..devices(documents)).try_for_each(|at| writeln!(inventory, "van-{at},{}", at % 7))?;
    std::fs::write(site.directory.join("devices.csv"), inventory)?;
    std::fs::write(site.directory.join("many.yaml"), site.run("export --org many").await?)?;
    for (name, command) in COMMANDS {
        site.measure(name, 1, async |site| site.run(command).await.map(drop)).await?;
    }
    if site.arguments.wants("devices/tokens") {
        let command = "token list field --org long";
        list(site, "devices/tokens/list", command, "van-", devices(documents)).await?;
    }
    removals(site).await
}

async fn file_sink(site: &mut Site<'_>, documents: usize) -> anyhow::Result<()> {
    site.measure("file/snapshot", 1, async |site| {
        deliver_snapshot(site, "snapshot", "--file snapshot").await.map(drop)
    })
    .await?;
    site.run("sink create --org acme --name backfill --file backfill --from-now --yes").await?;
    let backfill = async |site: &mut Site<'_>| {
        site.run("sink backfill backfill --org acme --all").await.map(drop)
    };
    site.measure("file/backfill", 1, backfill).await?;
    for name in ["snapshot", "backfill"] {
        if site.arguments.wants(&format!("file/{name}")) {
            let events = Tail::new(site.directory.join("sinks/acme").join(name)).lines()?.len();
            ensure!(events >= documents, "the {name} has {events} of {documents} documents");
        }
    }
    delete_sinks(site).await
}

async fn postgres_sink(site: &mut Site<'_>, url: &str, documents: usize) -> anyhow::Result<()> {
    // The other rows work on the tables that this one fills.
    if !site.arguments.wants("postgres/snapshot") {
        return Ok(());
    }
    let schema = fresh_name();
    let options = format!("--postgres {url} --schema {schema}");
    site.measure("postgres/snapshot", 1, async |site| {
        deliver_snapshot(site, "db", &options).await.map(drop)
    })
    .await?;
    let rows = psql(site, url, &[format!("SELECT count(*) FROM {schema}.documents")])?;
    ensure!(rows.trim() == documents.to_string(), "Postgres has {rows} of {documents} documents");
    let verify = async |site: &mut Site<'_>| site.run("sink verify db --org acme").await.map(drop);
    site.measure("postgres/verify", 1, verify).await?;

    let each = |statement: &dyn Fn(&str) -> String| TABLES.map(statement);
    psql(site, url, &each(&|table| format!(r"\copy {schema}.{table} TO {table}.tsv")))?;
    let create = |table: &str| {
        format!("CREATE TABLE {schema}.{table}_copy (LIKE {schema}.{table} INCLUDING ALL)")
    };
    psql(site, url, &each(&create))?;
    let copy = each(&|table| format!(r"\copy {schema}.{table}_copy FROM {table}.tsv"));
    site.measure("postgres/psql", 1, async |site| psql(site, url, &copy).map(drop)).await?;

    let backfill =
        async |site: &mut Site<'_>| site.run("sink backfill db --org acme --all").await.map(drop);
    site.measure("postgres/backfill", 1, backfill).await?;
    delete_sinks(site).await?;
    psql(site, url, &[format!("DROP SCHEMA {schema} CASCADE")]).map(drop)
}

/// Has a webhook reject the collection `orders`, and then lists and redrives its dead letters.
async fn dead_letters(site: &mut Site<'_>, documents: usize) -> anyhow::Result<()> {
    if !site.arguments.wants("dead-letters/list") {
        return Ok(());
    }
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let receiver = axum::Router::new()
        .route("/rejects", axum::routing::post(async || StatusCode::UNPROCESSABLE_ENTITY))
        .fallback(async || StatusCode::NO_CONTENT);
    let _receiver =
        AbortOnDropHandle::new(tokio::spawn(axum::serve(listener, receiver).into_future()));
    let options = format!("--webhook {url}/rejects --collection orders --attempts-max 1");
    let sink = deliver_snapshot(site, "hook", &options).await?;
    let command = "sink dead-letters list hook --org acme";
    list(site, "dead-letters/list", command, KEY_MARK, few(documents)).await?;
    site.run(&format!("sink update hook --org acme --webhook {url}/accepts --yes")).await?;
    site.measure("dead-letters/redrive", 1, async |site| {
        site.run("sink dead-letters redrive hook --org acme --all").await?;
        site.cluster.wait_for(&format!("{sink}/cursor"), |cursor| cursor["dead_letters"] == 0).await
    })
    .await?;
    delete_sinks(site).await
}

async fn removals(site: &mut Site<'_>) -> anyhow::Result<()> {
    let first: Value =
        serde_json::from_str(&site.get("/orgs/acme/formations/field/documents?limit=1").await?)?;
    let key = first[0]["doc_id"].as_str().context("a document has no key")?;
    site.measure("documents/erase", 1, async |site| {
        site.run(&format!("document erase field {key} --org acme --yes")).await?;
        let status = format!("/orgs/acme/formations/field/documents/{key}/status");
        site.cluster.wait_for(&status, |status| status["erasing"] == false).await
    })
    .await?;
    site.measure("documents/expire", 1, async |site| {
        site.run("formation policy set field * --expire-after 1s --org acme --yes").await?;
        site.cluster.wait_for("/document-totals?org_id=acme", |totals| totals[0]["live"] == 0).await
    })
    .await?;
    site.measure("track/trim", 1, async |site| {
        site.run("org set-retention long --max-age 10s --yes").await?;
        site.cluster
            .wait_for("/orgs/long/history", |history| {
                let index_bytes = history["usage"]["index_bytes"].as_u64();
                index_bytes.is_some_and(|bytes| bytes <= TRIMMED_INDEX_BYTES_MAX)
            })
            .await
    })
    .await?;
    let export = async |site: &mut Site<'_>| {
        site.run("org move start many many.snapshot --yes").await.map(drop)
    };
    site.measure("formations/move", 1, export).await
}

/// Creates a sink that starts with a snapshot, and waits until it has delivered that. Returns the sink's path.
async fn deliver_snapshot(
    site: &mut Site<'_>,
    name: &str,
    options: &str,
) -> anyhow::Result<String> {
    let create = format!("sink create --org acme --name {name} {options} --from-snapshot");
    let created: Value =
        serde_json::from_str(&site.run(&format!("{create} --yes -o json")).await?)?;
    let sink = format!("/orgs/acme/sinks/{}", created["sink_id"].as_str().unwrap_or_default());
    site.cluster.wait_for(&format!("{sink}/cursor"), |cursor| cursor["lag"] == 0).await?;
    Ok(sink)
}

/// Deletes the sinks, so that later rows don't pay for them.
async fn delete_sinks(site: &Site<'_>) -> anyhow::Result<()> {
    let sinks: Vec<Value> = serde_json::from_str(&site.get("/orgs/acme/sinks").await?)?;
    for id in sinks.iter().filter_map(|sink| sink["sink_id"].as_str()) {
        site.run(&format!("sink delete {id} --org acme")).await?;
    }
    Ok(())
}

fn psql(site: &Site<'_>, url: &str, statements: &[String]) -> anyhow::Result<String> {
    let mut command = Command::new("psql");
    command.args(["-XAtq", "-v", "ON_ERROR_STOP=1", url]).current_dir(&site.directory);
    command.args(statements.iter().flat_map(|statement| ["-c", statement]));
    let output = command.output().context("could not run psql: install postgresql-client")?;
    ensure!(output.status.success(), "psql failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
