//! A baseline of the fleet benchmark: one sync server with file storage. `tests/servers/samod` builds it outside the
//! workspace. Usage: server PORT DIRECTORY

use axum::Router;
use axum::extract::WebSocketUpgrade;
use axum::routing::get;
use samod::storage::TokioFilesystemStorage;
use samod::{PeerId, Repo, ShareConfig};
use tokio::net::TcpListener;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, port, directory]: [String; 3] =
        Vec::from_iter(std::env::args()).try_into().map_err(|_| "usage: server PORT DIRECTORY")?;
    let repo = Repo::build_tokio()
        .with_storage(TokioFilesystemStorage::new(directory))
        .with_peer_id(PeerId::from("storage-server"))
        // A sync server sends a document only to the peers that request it.
        .with_share_policy(ShareConfig::read_write().with_announce(false))
        .load()
        .await;
    let acceptor = repo.make_acceptor(format!("ws://127.0.0.1:{port}").parse()?)?;
    let accept = move |upgrade: WebSocketUpgrade| async move {
        upgrade.on_upgrade(move |socket| async move { drop(acceptor.accept_axum(socket, None)) })
    };
    let listener = TcpListener::bind(format!("127.0.0.1:{port}")).await?;
    Ok(axum::serve(listener, Router::new().route("/", get(accept))).await?)
}
