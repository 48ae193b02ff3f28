//! User input: key presses in full-screen mode, or lines on stdin.

use std::io::BufRead;
use std::time::Duration;

use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
use tokio::sync::mpsc;

/// Maximum number of queued requests. Reading input pauses while the queue is full.
const REQUESTS_MAX: usize = 16;
/// How often the keyboard thread checks whether it should exit.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A user command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// Kill the leader.
    Kill,
    /// Restart dead processes.
    Restart,
    /// Cut or restore the link of the named device, or else of the selected one.
    ToggleLink(Option<String>),
    /// Move the selection by a number of rows.
    Select(isize),
    /// The terminal was resized.
    Redraw,
    /// Stop all child processes and exit.
    Quit,
}

/// Reads input on a dedicated thread, because terminals and pipes can't be polled portably.
pub(super) struct Input {
    requests: mpsc::Receiver<Request>,
}

impl Input {
    /// Reads key presses from a terminal in raw mode.
    pub(super) fn keys() -> Self {
        Self::on_thread(|send| {
            while !send.is_closed() {
                if !event::poll(POLL_INTERVAL).unwrap_or(false) {
                    continue;
                }
                let Ok(event) = event::read() else { return };
                if let Some(request) = from_event(&event)
                    && send.blocking_send(request).is_err()
                {
                    return;
                }
            }
        })
    }

    /// Reads the commands `c [DEVICE]`, `k`, `r` and `q`, one per line. EOF is not treated as a command.
    pub(super) fn lines() -> Self {
        Self::on_thread(|send| {
            for line in std::io::stdin().lock().lines().map_while(Result::ok) {
                if let Some(request) = from_line(&line)
                    && send.blocking_send(request).is_err()
                {
                    return;
                }
            }
        })
    }

    fn on_thread(read: impl FnOnce(mpsc::Sender<Request>) + Send + 'static) -> Self {
        let (send, requests) = mpsc::channel(REQUESTS_MAX);
        // The thread is detached, because it may be blocked in a read when the process exits.
        drop(std::thread::spawn(move || read(send)));
        Self { requests }
    }

    /// Waits for the next request. Cancel-safe.
    pub(super) async fn next(&mut self) -> Request {
        match self.requests.recv().await {
            Some(request) => request,
            None => std::future::pending().await,
        }
    }
}

fn from_line(line: &str) -> Option<Request> {
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["c"] => Some(Request::ToggleLink(None)),
        ["c", device] => Some(Request::ToggleLink(Some(device.to_owned()))),
        ["k"] => Some(Request::Kill),
        ["r"] => Some(Request::Restart),
        ["q"] => Some(Request::Quit),
        _ => None,
    }
}

fn from_event(event: &Event) -> Option<Request> {
    match event {
        Event::Resize(..) => Some(Request::Redraw),
        Event::Key(key) if key.kind == KeyEventKind::Press => match key.code {
            // Raw mode turns Ctrl-C from a signal into a key.
            KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => {
                Some(Request::Quit)
            }
            KeyCode::Char('c') => Some(Request::ToggleLink(None)),
            KeyCode::Up => Some(Request::Select(-1)),
            KeyCode::Down => Some(Request::Select(1)),
            KeyCode::Char('k') => Some(Request::Kill),
            KeyCode::Char('r') => Some(Request::Restart),
            KeyCode::Char('q') => Some(Request::Quit),
            _ => None,
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use ratatui::crossterm::event::KeyEvent;

    use super::*;

    #[test]
    fn keys_and_lines_map_to_the_same_requests() {
        let key = |code, modifiers| from_event(&Event::Key(KeyEvent::new(code, modifiers)));
        assert_eq!(key(KeyCode::Char('k'), KeyModifiers::NONE), from_line("k\n"));
        assert_eq!(key(KeyCode::Char('r'), KeyModifiers::NONE), from_line(" r "));
        assert_eq!(key(KeyCode::Char('q'), KeyModifiers::NONE), Some(Request::Quit));
        assert_eq!(key(KeyCode::Char('c'), KeyModifiers::CONTROL), Some(Request::Quit));
        assert_eq!(key(KeyCode::Char('c'), KeyModifiers::NONE), from_line("c"));
        assert_eq!(from_line("c team-1"), Some(Request::ToggleLink(Some("team-1".into()))));
        assert_eq!(from_line("kill"), None);
    }
}
