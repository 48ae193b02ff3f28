//! Draws phases, faults, leaders, throughput, latency and deliveries on a shared time axis.

use super::{Statistics, escape};

const WIDTH: f64 = 1_180.0;
const LEFT: f64 = 96.0;
const RIGHT: f64 = 8.0;
const FAULT_ROW: f64 = 17.0;
const PLOT: f64 = 74.0;
const GAP: f64 = 22.0;
/// Width reserved for each character of a bar's label.
const LABEL: f64 = 7.0;
/// Latencies are drawn on a logarithmic scale from 1 ms to 10 s.
const DECADES: f64 = 4.0;

struct Picture<'f> {
    figures: &'f Statistics,
    scale: f64,
    y: f64,
    out: String,
}

/// Draws the timeline, with a line through all rows at each mark.
pub(super) fn draw(figures: &Statistics, marks: &[f64]) -> String {
    let scale = (WIDTH - LEFT - RIGHT) / figures.length_s.max(1.0);
    let mut picture = Picture { figures, scale, y: 14.0, out: String::new() };
    picture.phases();
    picture.faults();
    picture.leaders();
    picture.served();
    picture.latency();
    picture.delivered();
    let height = picture.y + 18.0;
    let mut behind = String::new();
    let step = [1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 60.0, 120.0, 300.0, 600.0];
    let step = step.into_iter().find(|step| step * scale > 46.0).unwrap_or(1_200.0);
    let mut at = 0.0;
    while at <= figures.length_s {
        let x = LEFT + at * scale;
        let bottom = height - 14.0;
        behind.push_str(&format!(
            "<line class=\"grid\" x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"18\" y2=\"{bottom:.1}\"/>\
             <text class=\"axis\" x=\"{x:.1}\" y=\"{height:.1}\">{at:.0} s</text>"
        ));
        at += step;
    }
    let mut front = String::new();
    for mark in marks.iter().filter(|mark| **mark <= figures.length_s) {
        let x = LEFT + mark * scale;
        front.push_str(&format!(
            "<line class=\"mark\" x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"18\" y2=\"{:.1}\"/>",
            height - 14.0
        ));
    }
    format!(
        "<svg class=\"timeline\" viewBox=\"0 0 {WIDTH} {:.0}\">{behind}{}{front}</svg>\n\
         <p class=\"legend\"><i class=\"done\"></i>served <i class=\"refused\"></i>not served \
         <i class=\"unsure\"></i>outcome unknown <i class=\"half\"></i>p50 <i class=\"most\"></i>p99 \
         <i class=\"wrong\"></i>violation</p>",
        height + 6.0,
        picture.out
    )
}

impl Picture<'_> {
    fn x(&self, seconds: f64) -> f64 {
        LEFT + seconds.clamp(0.0, self.figures.length_s) * self.scale
    }

    fn title(&mut self, text: &str) {
        let y = self.y + 12.0;
        self.out.push_str(&format!("<text class=\"row\" x=\"0\" y=\"{y:.1}\">{text}</text>"));
    }

    fn bar(&mut self, class: &str, from: f64, to: f64, label: &str, more: &str) {
        let x = self.x(from);
        let y = self.y;
        let width = (self.x(to) - x).max(2.0);
        let fits = width > label.len() as f64 * LABEL;
        let beside = x + width + 4.0;
        // A label that doesn't fit in its bar is placed after it, or before it at the right edge.
        let (at, anchor) = if fits {
            (x + 4.0, "start")
        } else if beside + label.len() as f64 * LABEL > WIDTH {
            (x - 4.0, "end")
        } else {
            (beside, "start")
        };
        let inside = if fits { "in" } else { "out" };
        self.out.push_str(&format!("<g class=\"bar {class}\"><rect x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"14\" rx=\"2\">\
             <title>{}</title></rect><text class=\"{inside}\" text-anchor=\"{anchor}\" x=\"{at:.1}\" \
             y=\"{:.1}\">{label}</text></g>",
            escape(more),
            y + 11.0));
    }

    fn phases(&mut self) {
        self.title("phase");
        let phases = &self.figures.phases;
        let ends = phases.iter().skip(1).map(|(_, at)| *at).chain([self.figures.length_s]);
        for ((name, from), to) in phases.iter().zip(ends) {
            if to > *from {
                self.bar("phase", *from, to, &escape(name), name);
            }
        }
        self.y += FAULT_ROW + 6.0;
    }

    fn faults(&mut self) {
        self.title("faults");
        // Overlapping faults get separate rows, allowing for the space that their labels need.
        let mut rows: Vec<f64> = Vec::new();
        let top = self.y;
        for fault in &self.figures.faults {
            if fault.outcome == "skipped" {
                continue;
            }
            let text = fault.class.len() as f64 * LABEL / self.scale;
            let needs = fault.ended_s.max(fault.began_s + 0.1) + text;
            // At the right edge, the label is placed before the bar.
            let before = if needs > self.figures.length_s { text } else { 0.0 };
            let free = rows.iter().position(|until| *until < fault.began_s - before);
            let row = free.unwrap_or(rows.len());
            if row == rows.len() {
                rows.push(needs);
            } else {
                rows[row] = needs;
            }
            self.y = top + row as f64 * FAULT_ROW;
            let more = format!("{}: {}", fault.class, fault.detail);
            self.bar("fault", fault.began_s, fault.ended_s, &fault.class, &more);
        }
        self.y = top + rows.len().max(1) as f64 * FAULT_ROW + 6.0;
    }

    fn leaders(&mut self) {
        self.title("leader");
        let mut led: Vec<_> = self.figures.leaders.iter().collect();
        led.sort_by_key(|led| led.term);
        let ends: Vec<f64> =
            led.iter().skip(1).map(|next| next.from_s).chain([self.figures.length_s]).collect();
        for (led, next) in led.iter().zip(ends) {
            let color = led.name.trim_start_matches('n').parse::<usize>().unwrap_or(0) % 5;
            let to = led.to_s.min(next).max(led.from_s);
            let more = format!("{} was leader in term {}", led.name, led.term);
            self.bar(&format!("leader l{color}"), led.from_s, to, &led.name, &more);
        }
        self.y += FAULT_ROW + GAP / 2.0;
    }

    fn plot(&mut self, title: &str, unit: &str, top: &str) {
        self.title(title);
        let y = self.y;
        let bottom = self.y + PLOT;
        self.out.push_str(&format!("<text class=\"unit\" x=\"0\" y=\"{:.1}\">{unit}</text><text class=\"top\" x=\"{:.1}\" y=\"{:.1}\">{top}</text>\
             <line class=\"base\" x1=\"{LEFT}\" x2=\"{:.1}\" y1=\"{bottom:.1}\" y2=\"{bottom:.1}\"/>",
            y + 25.0,
            LEFT - 5.0,
            y + 8.0,
            WIDTH - RIGHT));
    }

    fn column(&mut self, class: &str, second: usize, from: f64, to: f64) {
        if to > from {
            let x = self.x(second as f64);
            let width = (self.scale - 1.0).max(0.8);
            let y = self.y + PLOT * (1.0 - to);
            let height = PLOT * (to - from);
            self.out.push_str(&format!("<rect class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\"/>"));
        }
    }

    fn served(&mut self) {
        let figures = self.figures;
        let all = |at: usize| {
            let second = &figures.seconds[at];
            second.done + second.refused + second.unknown
        };
        let max = (0..figures.seconds.len()).map(all).max().unwrap_or(0).max(1);
        self.plot("clients", "operations/s", &max.to_string());
        for (at, second) in figures.seconds.iter().enumerate() {
            let part = |count: u64| count as f64 / max as f64;
            let done = part(second.done);
            let refused = done + part(second.refused);
            self.column("done", at, 0.0, done);
            self.column("refused", at, done, refused);
            self.column("unsure", at, refused, refused + part(second.unknown));
        }
        self.y += PLOT + GAP;
    }

    fn latency(&mut self) {
        self.plot("latency", "ms, log scale", "10 s");
        for step in 1..4 {
            let y = self.y + PLOT * (1.0 - f64::from(step) / DECADES);
            self.out.push_str(&format!(
                "<line class=\"grid\" x1=\"{LEFT}\" x2=\"{:.1}\" y1=\"{y:.1}\" y2=\"{y:.1}\"/>",
                WIDTH - RIGHT
            ));
        }
        let height = |ms: f64| (ms.max(1.0).log10() / DECADES).clamp(0.0, 1.0);
        let figures = self.figures;
        for (class, of) in [
            ("most", (|second| second.p99_ms) as fn(&super::Second) -> f64),
            ("half", |second| second.p50_ms),
        ] {
            let mut path = String::new();
            let mut up = true;
            for (at, second) in figures.seconds.iter().enumerate() {
                if second.done == 0 {
                    // No client was served, so the line has a gap.
                    up = true;
                    continue;
                }
                let x = self.x(at as f64 + 0.5);
                let y = self.y + PLOT * (1.0 - height(of(second)));
                path.push_str(&format!("{}{x:.1} {y:.1}", if up { 'M' } else { 'L' }));
                up = false;
            }
            self.out.push_str(&format!("<path class=\"{class}\" d=\"{path}\"/>"));
        }
        self.y += PLOT + GAP;
    }

    fn delivered(&mut self) {
        let figures = self.figures;
        let max = figures.seconds.iter().map(|second| second.delivered).max().unwrap_or(0).max(1);
        self.plot("webhook", "deliveries/s", &max.to_string());
        for (at, second) in figures.seconds.iter().enumerate() {
            self.column("arrived", at, 0.0, second.delivered as f64 / max as f64);
        }
        self.y += PLOT;
    }
}
