//! The full-screen UI: the fleet, the nodes, throughput, messages, and the events that the sink receives.

use std::io;

use ratatui::layout::{Constraint, Layout};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::Line;
use ratatui::widgets::{Block, Borders, Paragraph, Row, Table, TableState};
use ratatui::{DefaultTerminal, Frame};
use serde_json::Value;

use super::demo::Demo;
use super::fleet::{DeviceRow, Fleet, Tally};
use crate::status::Totals;

/// Height of the messages pane in lines, including its title.
const MESSAGES_HEIGHT: usize = 5;
/// The part of that height that takes precedence over the throughput.
const MESSAGES_HEIGHT_MIN: usize = 2;

/// The terminal in raw mode; restored on drop.
pub(super) struct Screen {
    terminal: DefaultTerminal,
}

impl Screen {
    /// Switches the terminal to full-screen mode. It is also restored on a panic.
    ///
    /// # Errors
    /// The output isn't a terminal, or the terminal doesn't support full-screen mode.
    pub(super) fn open() -> io::Result<Self> {
        Ok(Self { terminal: ratatui::try_init()? })
    }

    /// Redraws the screen.
    ///
    /// # Errors
    /// The terminal is gone.
    pub(super) fn draw(&mut self, demo: &mut Demo) -> io::Result<()> {
        demo.enter_screen();
        self.terminal.draw(|frame| draw(frame, demo)).map(drop)
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        ratatui::restore();
    }
}

fn draw(frame: &mut Frame, demo: &Demo) {
    let devices = demo.fleet.as_ref().map(Fleet::rows).unwrap_or_default();
    let flow_lines = flow_lines(demo);
    // The panes get their lines in order of importance. All but the last three fit into 24 lines.
    let mut left = usize::from(frame.area().height.saturating_sub(2));
    let mut take = |wanted: usize| {
        let granted = wanted.min(left);
        left -= granted;
        granted as u16
    };
    let tally_height = take(usize::from(!devices.is_empty()));
    let fleet_height = take(if devices.is_empty() { 0 } else { devices.len() + 2 });
    let nodes_height = take(demo.nodes.len() + 2);
    let messages_height = take(MESSAGES_HEIGHT_MIN);
    let flow_height = take(flow_lines.len() + 1);
    let messages_height = messages_height + take(MESSAGES_HEIGHT - MESSAGES_HEIGHT_MIN);
    let sink_height = take(usize::MAX);
    let [link, fleet, tally, nodes, flow, messages, sink, keys] = Layout::vertical(
        [1, fleet_height, tally_height, nodes_height, flow_height, messages_height, sink_height, 1]
            .map(Constraint::Length),
    )
    .areas(frame.area());
    frame.render_widget(Line::styled(demo.usage_hint(), Modifier::BOLD), link);
    let selected = devices.iter().position(|device| device.is_selected);
    let mut selection = TableState::new().with_selected(selected);
    frame.render_stateful_widget(fleet_table(&devices), fleet, &mut selection);
    let total: Tally = devices.iter().map(|device| device.tally).sum();
    let style = Style::new().fg(if total.lost == 0 { Color::Green } else { Color::Red });
    frame.render_widget(Line::styled(format!("  {total}"), style.bold()), tally);
    frame.render_widget(node_table(demo), nodes);
    frame.render_widget(Paragraph::new(flow_lines).block(pane("changes")), flow);
    let lines: Vec<&str> = demo.messages().flat_map(str::lines).collect();
    let room = usize::from(messages.height.saturating_sub(1));
    frame.render_widget(newest("messages", &lines, room), messages);
    let room = usize::from(sink.height.saturating_sub(1));
    let lines: Vec<String> = demo.sink.newest(room).map(event_line).collect();
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    frame.render_widget(newest("file sink events", &lines, room), sink);
    let help = "↑↓ select   c cut or restore its link   k kill the leader   r restart   q quit";
    frame.render_widget(Line::styled(help, Modifier::DIM), keys);
}

fn pane(title: &str) -> Block<'static> {
    Block::new().borders(Borders::TOP).title(format!("─ {title} "))
}

fn fleet_table(devices: &[DeviceRow]) -> Table<'static> {
    let rows = devices.iter().map(|device| {
        let style = match device.state.as_str() {
            "silent" => Style::new().fg(Color::Red),
            _ if device.is_link_down => Style::new().fg(Color::Yellow),
            _ => Style::new(),
        };
        Row::new([
            device.name.to_owned(),
            device.callsign.to_owned(),
            device.link.clone(),
            device.state.clone(),
            format!("{:>6}%", device.battery),
            format!("{:>14}", device.tally.waiting),
        ])
        .style(style)
    });
    let header = Row::new(["device", "callsign", "link", "state", "battery", "writes waiting"]);
    Table::new(rows, [9, 10, 14, 13, 9, 14].map(Constraint::Length))
        .header(header.style(Modifier::BOLD))
        .highlight_symbol("> ")
        .block(pane("fleet"))
}

fn node_table(demo: &Demo) -> Table<'static> {
    let rows: Vec<Row> = demo
        .nodes
        .iter()
        .zip(demo.urls())
        .map(|(process, url)| {
            let node = demo.status.node(url).cloned().unwrap_or_default();
            let (role, style) = match (process.pid(), node.role.as_str()) {
                (None, _) => ("dead".to_owned(), Style::new().fg(Color::Red)),
                (_, "leader") => (node.role, Style::new().fg(Color::Green)),
                _ => (node.role, Style::new()),
            };
            let pid = process.pid().map_or_else(|| "-".to_owned(), |pid| pid.to_string());
            Row::new([
                process.name().to_owned(),
                url.clone(),
                role,
                node.term.to_string(),
                node.applied_index.to_string(),
                pid,
            ])
            .style(style)
        })
        .collect();
    let widths = [
        Constraint::Length(10),
        Constraint::Length(26),
        Constraint::Length(10),
        Constraint::Length(8),
        Constraint::Length(12),
        Constraint::Length(10),
    ];
    let header = Row::new(["node", "address", "role", "term", "applied", "pid"])
        .style(Style::new().add_modifier(Modifier::BOLD));
    Table::new(rows, widths).header(header).block(pane("cluster"))
}

fn flow_lines(demo: &Demo) -> Vec<Line<'static>> {
    let rates = demo.status.rates();
    let Totals { mesh, journal, sink } = demo.status.totals();
    let totals = format!(
        "mesh {:.0}/s ({mesh})  →  journal {:.0}/s ({journal})  →  sink {:.0}/s ({sink})",
        rates.mesh, rates.journal, rates.sink
    );
    // The second line is always there, so that the panes below don't move.
    let note = demo.status.difference().unwrap_or_default();
    let mut lines = vec![totals.into(), Line::styled(note, Modifier::DIM)];
    lines.extend(demo.status.server_sinks.iter().map(|sink| sink.line.clone().into()));
    lines
}

/// Summarizes a sink line as its sequence, device, document, kind and changed fields.
fn event_line(line: &str) -> String {
    let Ok(event) = serde_json::from_str::<Value>(line) else {
        return line.to_owned();
    };
    format!(
        "{:>8}  {:<8.12} {:<16} {:<9} {}",
        event["sequence"].as_u64().unwrap_or_default(),
        event["received_from"].as_str().unwrap_or("-"),
        event["document_id"].as_str().unwrap_or_default(),
        event["kind"].as_str().unwrap_or_default(),
        event["patches"]
    )
}

/// Renders the most recent lines that fit. Documents are untrusted, so control characters are stripped.
fn newest(title: &str, lines: &[&str], room: usize) -> Paragraph<'static> {
    let lines: Vec<Line> = lines
        .iter()
        .skip(lines.len().saturating_sub(room))
        .map(|line| line.chars().filter(|c| !c.is_control()).collect::<String>().into())
        .collect();
    Paragraph::new(lines).block(pane(title))
}

#[cfg(test)]
mod tests {
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::*;

    #[test]
    fn events_are_summarized_and_other_lines_are_shown_unchanged() {
        let line = r#"{"received_from":"u","document_id":"tracks:1","kind":"change","sequence":7,"patches":[1]}"#;
        assert_eq!(
            event_line(line).split_whitespace().collect::<Vec<_>>(),
            ["7", "u", "tracks:1", "change", "[1]"]
        );
        assert_eq!(event_line("torn {"), "torn {");
    }

    #[test]
    fn the_newest_lines_are_shown_and_control_characters_are_not() {
        let mut terminal = Terminal::new(TestBackend::new(20, 3)).unwrap();
        let lines = ["old", "newer", "new\u{1b}[2Jest"];
        terminal.draw(|frame| frame.render_widget(newest("t", &lines, 2), frame.area())).unwrap();
        let shown: String =
            terminal.backend().buffer().content().iter().map(|cell| cell.symbol()).collect();
        assert!(shown.contains("newer") && shown.contains("new[2Jest"), "{shown}");
        assert!(!shown.contains("old"), "{shown}");
    }
}
