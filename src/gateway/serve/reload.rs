//! Reloads certificates and tokens from their files without a restart.
//!
//! ```text
//!  every interval, and on SIGHUP ─► read ─► unchanged: no action
//!                                     ├──► valid: takes effect
//!                                     └──► invalid: the previous version stays in use; reported in the log,
//!                                                   a metric and /health until the file is valid again
//! ```
//!
//! A file is reported as invalid only after two consecutive failed checks, because related files are never
//! replaced at the same instant.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use peat_gateway_api::{Access, ApiSettings, CertificateError, ServerCertificate, Tokens};
use peat_gateway_cluster::{Handle, PeerTlsError};
use peat_gateway_config::{Config, Secret, TokenError, check_admin_tokens, check_cluster_token};
use peat_gateway_host::causes::chain;
use peat_gateway_host::metrics::catalog;
use peat_gateway_host::problems::{Diagnosis, ProblemKind, ProblemRegistry};
use peat_gateway_host::saved_text::decode;
use peat_gateway_host::secret::SecretError;
use prometheus::{IntCounterVec, IntGauge, IntGaugeVec, Registry};
use thiserror::Error;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinError;
use tokio::time::MissedTickBehavior;
use tracing::{error, info};
use zeroize::Zeroizing;

/// Maximum size of a token file in bytes. A larger file is rejected.
const TOKEN_FILE_BYTES_MAX: u64 = 64 << 10;
/// Delay between the two checks after SIGHUP that are needed to report a file as invalid.
const RECHECK_DELAY: Duration = Duration::from_millis(100);

/// Why a file's new content isn't used.
#[derive(Debug, Error)]
enum ReloadError {
    #[error(transparent)]
    PeerCertificates(#[from] PeerTlsError),
    #[error(transparent)]
    ApiCertificate(#[from] CertificateError),
    #[error(transparent)]
    Interrupted(#[from] JoinError),
    #[error("could not read {}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{}: {bytes} bytes is too large for a token file", path.display())]
    TooLarge { path: PathBuf, bytes: u64 },
    #[error("{}: the secret is {defect}", path.display())]
    Secret { path: PathBuf, defect: SecretError },
    #[error(transparent)]
    Token(#[from] TokenError),
}

/// Certificates or tokens whose files are watched.
#[derive(Clone)]
enum Watched {
    PeerCertificates(Handle),
    ApiCertificate(ServerCertificate),
    AdminToken(PathBuf, Tokens),
    ClusterToken(PathBuf, Handle),
}

impl Watched {
    /// Returns the kind of problem that an invalid file causes. Metrics and logs use its name too.
    fn kind(&self) -> ProblemKind {
        match self {
            Watched::PeerCertificates(_) => ProblemKind::PEER_CERTIFICATE_FILES,
            Watched::ApiCertificate(_) => ProblemKind::API_CERTIFICATE_FILE,
            Watched::AdminToken(..) => ProblemKind::ADMIN_TOKEN_FILE,
            Watched::ClusterToken(..) => ProblemKind::CLUSTER_TOKEN_FILE,
        }
    }

    /// Reloads the files; returns `false` if nothing changed.
    async fn reload(&self) -> Result<bool, ReloadError> {
        match self {
            Watched::PeerCertificates(handle) => Ok(handle.reload_peer_tls().await?),
            Watched::ApiCertificate(certificate) => {
                let certificate = certificate.clone();
                Ok(tokio::task::spawn_blocking(move || certificate.reload_files()).await??)
            }
            Watched::AdminToken(path, tokens) => {
                let text = read(path).await?;
                check_admin_tokens(&text)?;
                Ok(tokens.replace(text.expose().lines()))
            }
            Watched::ClusterToken(path, handle) => {
                let token = read(path).await?;
                check_cluster_token(&token)?;
                Ok(handle.replace_cluster_token(token.expose()))
            }
        }
    }
}

/// Reads a token file the same way as at startup.
async fn read(path: &Path) -> Result<Secret, ReloadError> {
    let failed = |source| ReloadError::Read { path: path.to_owned(), source };
    let length = tokio::fs::metadata(path).await.map_err(failed)?.len();
    if length > TOKEN_FILE_BYTES_MAX {
        return Err(ReloadError::TooLarge { path: path.to_owned(), bytes: length });
    }
    let bytes = Zeroizing::new(tokio::fs::read(path).await.map_err(failed)?);
    let text = decode(&bytes).map(Zeroizing::new).map_err(failed)?;
    Secret::parse(&text).map_err(|defect| ReloadError::Secret { path: path.to_owned(), defect })
}

/// Watches this node's files.
pub(super) struct Reload {
    /// The watched items, each with whether its last reload failed.
    watched: Vec<(Watched, bool)>,
    handle: Handle,
    api_certificate: Option<ServerCertificate>,
    problems: ProblemRegistry,
    reloads: IntCounterVec,
    invalid: IntGaugeVec,
    peer_expiry: IntGauge,
    api_expiry: IntGauge,
}

impl Reload {
    /// Collects the files to watch. A secret given as a value is never reloaded.
    pub(super) fn new(config: &Config, handle: &Handle, api: &ApiSettings) -> Self {
        let mut watched = Vec::new();
        if config.cluster.peer_cert.is_some() {
            watched.push(Watched::PeerCertificates(handle.clone()));
        }
        if let Some(certificate) = &api.certificate {
            watched.push(Watched::ApiCertificate(certificate.clone()));
        }
        if let Some(path) = &config.secret_files.admin_token
            && let Access::Tokens(tokens) = &api.access
        {
            watched.push(Watched::AdminToken(path.clone(), tokens.clone()));
        }
        if let Some(path) = &config.secret_files.cluster_token {
            watched.push(Watched::ClusterToken(path.clone(), handle.clone()));
        }
        let reload = Self {
            watched: watched.into_iter().map(|watched| (watched, false)).collect(),
            handle: handle.clone(),
            api_certificate: api.certificate.clone(),
            problems: api.notices.clone(),
            reloads: catalog::FILE_RELOADS.int_counter_vec(),
            invalid: catalog::FILE_REFUSED.int_gauge_vec(),
            peer_expiry: catalog::PEER_CERTIFICATE_EXPIRY.int_gauge(),
            api_expiry: catalog::API_CERTIFICATE_EXPIRY.int_gauge(),
        };
        reload.register(&api.registry);
        reload
    }

    fn register(&self, registry: &Registry) {
        for (watched, _) in &self.watched {
            self.invalid.with_label_values(&[watched.kind().name]).set(0);
            for result in ["done", "refused"] {
                self.reloads.with_label_values(&[watched.kind().name, result]).inc_by(0);
            }
        }
        self.update_expiry_metrics();
        let collectors: [Box<dyn prometheus::core::Collector>; 4] = [
            Box::new(self.reloads.clone()),
            Box::new(self.invalid.clone()),
            Box::new(self.peer_expiry.clone()),
            Box::new(self.api_expiry.clone()),
        ];
        for collector in collectors {
            if let Err(error) = registry.register(collector) {
                tracing::error!(%error, "failed to register metric; each node needs its own registry");
            }
        }
    }

    /// Watches the files for the lifetime of the process.
    pub(super) async fn run(mut self, interval: Duration) {
        let mut hangup = match signal(SignalKind::hangup()) {
            Ok(hangup) => hangup,
            Err(error) => {
                error!(%error, "failed to install the SIGHUP handler; certificates and tokens won't be reloaded");
                return;
            }
        };
        let mut ticks = tokio::time::interval(interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => self.reload().await,
                _ = hangup.recv() => {
                    info!("SIGHUP: reloading certificates and tokens");
                    self.reload().await;
                    tokio::time::sleep(RECHECK_DELAY).await;
                    self.reload().await;
                }
            }
        }
    }

    async fn reload(&mut self) {
        for number in 0..self.watched.len() {
            let (watched, failed_before) = self.watched[number].clone();
            let found = watched.reload().await;
            self.watched[number].1 = found.is_err();
            self.note(watched.kind(), found, failed_before);
        }
        self.update_expiry_metrics();
    }

    fn note(&self, kind: ProblemKind, found: Result<bool, ReloadError>, failed_before: bool) {
        let what = kind.name;
        match found {
            Ok(changed) => {
                if self.problems.report(kind, None) && !changed {
                    info!(what, "the file was reverted to the version in use");
                }
                self.invalid.with_label_values(&[what]).set(0);
                if changed {
                    info!(what, "reloaded file");
                    self.reloads.with_label_values(&[what, "done"]).inc();
                }
            }
            Err(error) if failed_before => {
                self.invalid.with_label_values(&[what]).set(1);
                let reason = chain(&error);
                let cause = format!("{reason}; keeping the previous version");
                let problem = Diagnosis::new(cause, "fix the file");
                if self.problems.diagnose(kind, Some(problem)) {
                    error!(what, reason, "failed to reload file; keeping the previous version");
                    self.reloads.with_label_values(&[what, "refused"]).inc();
                }
            }
            // The file may be only partially written.
            Err(_) => {}
        }
    }

    fn update_expiry_metrics(&self) {
        self.peer_expiry.set(seconds(self.handle.peer_certificate_expires()));
        self.api_expiry.set(seconds(self.api_certificate.as_ref().map(ServerCertificate::expires)));
    }
}

/// Converts a time to Unix seconds, and `None` to 0.
fn seconds(time: Option<SystemTime>) -> i64 {
    let since = time.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    since.map_or(0, |since| since.as_secs() as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn token_file_is_reloaded_when_it_changes_and_rejected_when_invalid() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("token");
        let tokens = Tokens::new(["the-first-token-of-all"]);
        let watched = Watched::AdminToken(path.clone(), tokens);
        let write = |text: &str| std::fs::write(&path, text).unwrap();
        assert!(watched.reload().await.is_err(), "there is no file");
        write("the-first-token-of-all\n");
        assert!(!watched.reload().await.unwrap());
        write("the-first-token-of-all\nanother-token-of-all\n");
        assert!(watched.reload().await.unwrap());
        write("\u{feff}the-first-token-of-all \r\n\r\nanother-token-of-all\r\n");
        assert!(!watched.reload().await.unwrap(), "an editor saved the same tokens");
        for bad in ["", "\n", "short", "another-token-of-all\nshort", "'another-token-of-all'"] {
            write(bad);
            let invalid = chain(&watched.reload().await.expect_err(bad));
            assert!(!invalid.contains("token-of"), "{invalid}");
        }
        write("another-token-of-all");
        assert!(watched.reload().await.unwrap());
    }
}
