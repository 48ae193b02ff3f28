//! `snapshot save`: verifies a snapshot while downloading it to a file, a pipe or stdout.
//!
//! ```text
//!   a node ──stream──► verified ─┬─► FILE.part ──sync, rename──► FILE   FILE is never a partial snapshot
//!                                └─► stdout, a pipe, a device           streamed; the exit code reports completeness
//! ```

use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use bytes::{Buf, Bytes};
use peat_gateway_client::{Request, Stream};
use peat_gateway_cluster::backup::{self, Inspection, SnapshotError};
use peat_gateway_host::private_file::{create, publish};
use tokio::sync::mpsc;

use super::report::render_inspection;
use crate::progress::ProgressMeter;
use crate::{Context, Exit, Failure, output};

/// The file name that means stdout or stdin.
pub(super) const STDOUT: &str = "-";
/// Maximum number of chunks buffered for the disk before the download is backpressured.
const CHUNKS_AHEAD: usize = 8;

/// The destination of a snapshot.
#[derive(Debug, PartialEq, Eq)]
enum Destination {
    Stdout,
    /// An existing pipe or device, which is written to and never replaced.
    Stream(PathBuf),
    /// A new or existing regular file.
    File(PathBuf),
}

impl Destination {
    fn of(path: &Path) -> Self {
        let stdout = [STDOUT, "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"];
        if stdout.into_iter().any(|name| path == Path::new(name)) {
            return Self::Stdout;
        }
        match std::fs::metadata(path) {
            Ok(found) if !found.is_file() && !found.is_dir() => Self::Stream(path.to_owned()),
            // The target of a symbolic link is replaced, not the link.
            Ok(_) => Self::File(path.canonicalize().unwrap_or_else(|_| path.to_owned())),
            Err(_) => Self::File(path.to_owned()),
        }
    }
}

/// The download of a snapshot to a destination that has been checked.
pub(crate) struct Download<'p> {
    path: &'p Path,
    destination: Destination,
}

impl<'p> Download<'p> {
    /// Checks the destination.
    ///
    /// # Errors
    /// It is a terminal, or a file that may not be replaced.
    pub(crate) fn to(path: &'p Path, overwrite: bool) -> Result<Self, Failure> {
        let destination = Destination::of(path);
        check_destination(&destination, overwrite)?;
        Ok(Self { path, destination })
    }

    /// Saves the response to a request.
    ///
    /// # Errors
    /// The gateway rejects the request or is unreachable, or the destination can't be written.
    pub(crate) async fn save(
        self,
        context: &Context,
        request: Request<Stream>,
    ) -> Result<(), Failure> {
        let stream = context.client.stream(request).await?;
        let failed = |error: io::Error| {
            Failure::new(Exit::Failed, format!("could not write {}: {error}", self.path.display()))
        };
        let to = match self.destination {
            Destination::File(file) => {
                let inspection = save_as(stream, &file).await?;
                return Ok(output::write(&render_inspection(context.format, &inspection))?);
            }
            Destination::Stdout => io::stdout().as_fd().try_clone_to_owned().map(File::from),
            Destination::Stream(path) => File::options().write(true).open(path),
        };
        let inspection = receive(stream, to.map_err(failed)?).await?;
        // Stdout may carry the snapshot, so use stderr. A failure to write there can't be reported anywhere.
        drop(io::stderr().write_all(render_inspection(context.format, &inspection).as_bytes()));
        Ok(())
    }
}

fn check_destination(destination: &Destination, overwrite: bool) -> Result<(), Failure> {
    match destination {
        Destination::File(file) if !overwrite && file.exists() => {
            let text = format!(
                "{} already exists; choose another name or pass --overwrite",
                file.display()
            );
            Err(Failure::new(Exit::Rejected, text))
        }
        Destination::Stdout if io::stdout().is_terminal() => {
            let text = "can't write a snapshot to a terminal; specify a file or redirect stdout";
            Err(Failure::new(Exit::Usage, text))
        }
        _ => Ok(()),
    }
}

/// Saves to a file that only the owner can read. The file gets its final name once it is complete and durable.
async fn save_as(stream: Stream, file: &Path) -> Result<Inspection, Failure> {
    let part = part_of(file);
    let failed = |error: io::Error| {
        Failure::new(Exit::Failed, format!("could not write {}: {error}", part.display()))
    };
    let saving = async {
        let to = create(&part).map_err(failed)?;
        let inspection = receive(stream, to.try_clone().map_err(failed)?).await?;
        to.sync_all().map_err(failed)?;
        publish(&part, file).map_err(|error| {
            Failure::new(Exit::Failed, format!("could not rename to {}: {error}", file.display()))
        })?;
        Ok::<_, Failure>(inspection)
    };
    saving.await.inspect_err(|_| {
        // A partial snapshot is useless. If removal fails, the file's name still marks it as incomplete.
        drop(std::fs::remove_file(&part));
    })
}

/// Returns the temporary name for a snapshot that is being downloaded, in the same directory.
fn part_of(file: &Path) -> PathBuf {
    let mut name = file.file_name().unwrap_or_default().to_owned();
    name.push(".part");
    file.with_file_name(name)
}

/// Writes the stream to its destination, verifying it along the way.
async fn receive(mut stream: Stream, to: File) -> Result<Inspection, Failure> {
    let (chunks, receiver) = mpsc::channel(CHUNKS_AHEAD);
    let checking = tokio::task::spawn_blocking(move || check(to, receiver));
    let received = loop {
        match stream.chunk().await {
            // The verifier stops early on invalid data, and reports the error itself.
            Ok(Some(chunk)) => {
                if chunks.send(chunk).await.is_err() {
                    break Ok(());
                }
            }
            Ok(None) => break Ok(()),
            Err(error) => {
                // The response has begun, so the node can report a failure only by closing the connection.
                let message = format!(
                    "could not save the snapshot: {error}; check `peat-gateway cluster status` for an alarm on that node, and \
                     retry with another one"
                );
                break Err(Failure::new(Exit::Failed, message));
            }
        }
    };
    drop(chunks);
    let checked = checking.await.map_err(|error| Failure::new(Exit::Failed, error.to_string()))?;
    received?;
    let inspection = checked?;
    if inspection.command_version.is_none() && inspection.applied_index > 0 {
        eprintln!(
            "note: the cluster is newer than this build; inspect and restore the snapshot with the cluster's version"
        );
    }
    eprintln!(
        "note: the snapshot can't be restored without the cluster's key, which it doesn't contain; back up PEAT_KEK \
         separately, or the file `kek` in the data directory if the node generated its key"
    );
    Ok(inspection)
}

fn check(to: File, receiver: mpsc::Receiver<Bytes>) -> Result<Inspection, SnapshotError> {
    let mut tee = Tee { receiver, rest: Bytes::new(), file: to, failed: None };
    let mut meter = ProgressMeter::new("saving");
    let inspection = backup::inspect_download(&mut tee, &mut |progress| meter.show(progress));
    match tee.failed {
        Some(error) => Err(SnapshotError::Failed(format!("could not write the snapshot: {error}"))),
        None => inspection,
    }
}

/// A reader for the verifier that first writes each received chunk to the file.
struct Tee {
    receiver: mpsc::Receiver<Bytes>,
    rest: Bytes,
    file: File,
    /// The error from writing the file, kept separate because it doesn't mean that the snapshot is invalid.
    failed: Option<io::Error>,
}

impl Read for Tee {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let Some(chunk) = self.receiver.blocking_recv() else { return Ok(0) };
            if let Err(error) = self.file.write_all(&chunk) {
                self.failed = Some(error);
                return Err(io::Error::other("the file could not be written"));
            }
            self.rest = chunk;
        }
        let count = into.len().min(self.rest.len());
        self.rest.copy_to_slice(into.get_mut(..count).unwrap_or_default());
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partial_snapshot_has_a_temporary_name() {
        assert_eq!(part_of(Path::new("/b/a.snapshot")), Path::new("/b/a.snapshot.part"));
        assert_eq!(part_of(Path::new("a")), Path::new("a.part"));
    }

    #[test]
    fn received_chunks_are_written_before_they_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("f");
        let (chunks, receiver) = mpsc::channel(4);
        for chunk in [&b"abc"[..], b"", b"defg"] {
            chunks.try_send(Bytes::from_static(chunk)).unwrap();
        }
        drop(chunks);
        let file = File::create(&path).unwrap();
        let mut tee = Tee { receiver, rest: Bytes::new(), file, failed: None };
        let mut read = Vec::new();
        tee.read_to_end(&mut read).unwrap();
        assert_eq!(
            (read.as_slice(), std::fs::read(&path).unwrap().as_slice()),
            (&b"abcdefg"[..], &b"abcdefg"[..])
        );
    }

    #[test]
    fn stdout_pipes_and_devices_are_written_to_and_never_replaced() {
        for name in ["-", "/dev/stdout", "/dev/fd/1"] {
            assert_eq!(Destination::of(Path::new(name)), Destination::Stdout);
        }
        let null = Path::new("/dev/null");
        assert_eq!(Destination::of(null), Destination::Stream(null.to_owned()));
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path().canonicalize().unwrap();
        let file = folder.join("a");
        let link = folder.join("newest");
        assert_eq!(Destination::of(&file), Destination::File(file.clone()));
        std::fs::write(&file, "old").unwrap();
        std::os::unix::fs::symlink("a", &link).unwrap();
        assert_eq!(Destination::of(&link), Destination::File(file));
    }
}
