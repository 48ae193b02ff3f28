//! Plots of the `core` suite: throughput bars, latency curves and gaps.
//!
//! Without fonts, plotters can only estimate the width of text, so labels have fixed positions.

use std::path::Path;

use anyhow::Result;
use plotters::coord::Shift;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use super::report::{OURS, Outcome, Run, Side, Spread};
use super::table::number;

const WIDTH: u32 = 980;
const MARGIN: i32 = 24;
/// Height of the title and the subtitle.
const HEADER: u32 = 70;
pub(super) const TEXT: RGBColor = RGBColor(0x33, 0x33, 0x33);
const MUTED: RGBColor = RGBColor(0x77, 0x77, 0x77);
pub(super) const GRID: RGBColor = RGBColor(0xdd, 0xdd, 0xdd);

type Area<'s> = DrawingArea<SVGBackend<'s>, Shift>;
type Plot = fn(&mut String, &Run) -> Result<()>;

const PLOTS: [(&str, Plot); 3] = [("bars.svg", bars), ("latency.svg", latency), ("gaps.svg", gaps)];

/// Writes `bars.svg`, `latency.svg` and `gaps.svg`.
///
/// # Errors
/// A file can't be written.
pub(super) fn write(directory: &Path, run: &Run) -> Result<()> {
    std::fs::create_dir_all(directory)?;
    for (name, plot) in PLOTS {
        let file = directory.join(name);
        let mut svg = String::new();
        plot(&mut svg, run)?;
        super::write_file(&file, &svg)?;
    }
    Ok(())
}

pub(super) fn color(side: &str) -> RGBColor {
    match side {
        OURS => RGBColor(0x1f, 0x6f, 0xb2),
        name if name.starts_with("etcd 3.4") => RGBColor(0xe0, 0xa4, 0x58),
        name if name.starts_with("etcd") => RGBColor(0xb5, 0x65, 0x1d),
        name if name.starts_with("JetStream") => RGBColor(0x5b, 0x8c, 0x3e),
        _ => RGBColor(0x8a, 0x8a, 0x8a),
    }
}

/// Returns a style for text that is vertically centered on its position.
pub(super) fn font(pixels: f64, color: RGBColor, align: HPos) -> TextStyle<'static> {
    // The SVG backend divides font sizes by 1.24.
    let font = ("Helvetica, Arial, sans-serif", pixels * 1.24).into_font();
    font.color(&color).pos(Pos::new(align, VPos::Center))
}

/// Starts a document with a title, and `height` pixels of space below it.
fn page<'s>(svg: &'s mut String, run: &Run, title: &str, height: u32) -> Result<Area<'s>> {
    let page = SVGBackend::with_string(svg, (WIDTH, HEADER + height)).into_drawing_area();
    // An opaque background keeps the plot legible on dark pages.
    page.fill(&WHITE)?;
    page.draw_text(title, &font(18.0, TEXT, HPos::Left), (MARGIN, 26))?;
    let commit = run.commit.as_deref().unwrap_or("unknown commit");
    let subtitle = format!("{commit} · {} rounds · {}", run.rounds, run.machine.describe());
    page.draw_text(&subtitle, &font(11.0, MUTED, HPos::Left), (MARGIN, 46))?;
    Ok(page)
}

/// Draws a bar for each side of each throughput row, with whiskers from the slowest to the fastest round.
fn bars(svg: &mut String, run: &Run) -> Result<()> {
    let has_bars = |row: &&Outcome| row.unit.ends_with("/s") && maximum(row).is_some();
    let rows = run.rows.iter().filter(has_bars);
    let height = |row: &Outcome| 18 + 17 * row.sides.len() as u32;
    let title = "Operations per second: median, whiskers from min to max";
    let page = page(svg, run, title, rows.clone().map(height).sum::<u32>() + 20)?;
    let mut rest = page.margin(HEADER, 0, 0, 0);
    for row in rows {
        let panel;
        (panel, rest) = rest.split_vertically(height(row));
        panel.draw_text(row.name, &font(13.0, TEXT, HPos::Left), (MARGIN, 8))?;
        let end = maximum(row).unwrap_or_default();
        let lanes = row.sides.len() as f64;
        let chart = ChartBuilder::on(&panel)
            .margin_left(270)
            .margin_right(214)
            .margin_bottom(18)
            .build_cartesian_2d(0.0..end, lanes..0.0)?;
        let area = chart.plotting_area();
        for (lane, side) in row.sides.iter().enumerate() {
            let Some(Spread { median, min, max }) = side.spread() else { continue };
            let y = lane as f64 + 0.5;
            let bar = [(0.0, y - 0.4), (median, y + 0.4)];
            area.draw(&Rectangle::new(bar, color(&side.name).filled()))?;
            let whisker = |x| [(x, y), (x, y - 0.25), (x, y + 0.25), (x, y)];
            area.draw(&PathElement::new([whisker(min), whisker(max)].concat(), BLACK))?;
            let (x, y) = chart.backend_coord(&(max, y));
            let text = format!("{} {}", number(median), side.name);
            page.draw_text(&text, &font(11.0, TEXT, HPos::Left), (x + 6, y))?;
        }
    }
    Ok(page.present()?)
}

/// Returns the highest value that any side measured.
fn maximum(row: &Outcome) -> Option<f64> {
    row.sides.iter().filter_map(|side| side.max).reduce(f64::max)
}

/// Draws a panel for each row with latencies: percentile on the x axis, milliseconds on a logarithmic y axis.
fn latency(svg: &mut String, run: &Run) -> Result<()> {
    const COLUMNS: usize = 3;
    let has_curves = |row: &&Outcome| row.sides.iter().flat_map(curve).next().is_some();
    let rows = run.rows.iter().filter(has_curves);
    let lines = rows.clone().count().div_ceil(COLUMNS).max(1);
    let title = "Latency in ms by percentile: medians of the rounds, logarithmic";
    let page = page(svg, run, title, 220 * lines as u32)?;
    let panels = page.margin(HEADER, 0, MARGIN, MARGIN).split_evenly((lines, COLUMNS));
    for (row, panel) in rows.zip(panels) {
        panel.draw_text(row.name, &font(12.0, TEXT, HPos::Left), (4, 4))?;
        let exponents = || row.sides.iter().flat_map(curve).map(|(_, ms)| ms.log10());
        let low = exponents().fold(f64::MAX, f64::min).floor() as i32;
        let high = (exponents().fold(f64::MIN, f64::max).ceil() as i32).max(low + 1);
        let decade = |exponent| 10_f64.powi(exponent);
        let x = (1.0..one_in(99.9)).log_scale();
        let y = (decade(low)..decade(high)).log_scale();
        let mut chart = ChartBuilder::on(&panel)
            .margin_top(20)
            .margin_right(40)
            .x_label_area_size(60)
            .y_label_area_size(40)
            .build_cartesian_2d(
                x.with_key_points([50.0, 90.0, 99.0, 99.9].map(one_in).to_vec()),
                y.with_key_points((low..=high).map(decade).collect()),
            )?;
        chart
            .configure_mesh()
            .bold_line_style(GRID)
            .axis_style(GRID)
            .label_style(font(10.0, TEXT, HPos::Left))
            .x_label_formatter(&|x| format!("p{}", tick(100.0 - 100.0 / x)))
            .y_label_formatter(&|ms| tick(*ms))
            .draw()?;
        for (index, side) in row.sides.iter().enumerate() {
            let color = color(&side.name);
            let points = curve(side).map(|(percent, ms)| (one_in(percent), ms));
            chart.draw_series(LineSeries::new(points, color.stroke_width(2)))?;
            let position = (10 + 88 * index as i32, 192);
            panel.draw_text(&side.name, &font(11.0, color, HPos::Left), position)?;
        }
    }
    Ok(page.present()?)
}

/// Returns the points of a side's latency curve that are drawn.
fn curve(side: &Side) -> impl Iterator<Item = (f64, f64)> + '_ {
    let points = side.latency.iter().copied();
    points.filter(|(percent, ms)| (10.0..=99.9).contains(percent) && *ms > 0.0)
}

/// Returns the n for which one in n requests exceeds a percentile, which spreads the percentiles near 100.
fn one_in(percent: f64) -> f64 {
    100.0 / (100.0 - percent)
}

/// Formats an axis label without floating-point noise.
fn tick(value: f64) -> String {
    ((value * 1e6).round() / 1e6).to_string()
}

/// Draws a dot for each event in the rows that measure a duration: kills, planned leader changes, restarts.
fn gaps(svg: &mut String, run: &Run) -> Result<()> {
    let is_duration = |row: &&Outcome| matches!(row.unit, "ms" | "s") && maximum(row).is_some();
    let rows = run.rows.iter().filter(is_duration);
    let height = |row: &Outcome| 74 + 40 * row.sides.len() as u32;
    let title = "Write gaps and startup times: one dot per event, bar at the median";
    let page = page(svg, run, title, rows.clone().map(height).sum())?;
    let mut rest = page.margin(HEADER, 0, 0, 0);
    for row in rows {
        let panel;
        (panel, rest) = rest.split_vertically(height(row));
        let caption = format!("{} [{}]", row.name, row.unit);
        panel.draw_text(&caption, &font(13.0, TEXT, HPos::Left), (MARGIN, 10))?;
        let end = maximum(row).unwrap_or_default();
        let lanes = row.sides.len() as f64;
        let mut chart = ChartBuilder::on(&panel)
            .margin_top(32)
            .margin_left(150)
            .margin_right(44)
            .x_label_area_size(42)
            .build_cartesian_2d(0.0..end * 1.08, lanes..0.0)?;
        chart
            .configure_mesh()
            .disable_y_mesh()
            .max_light_lines(0)
            .bold_line_style(GRID)
            .axis_style(GRID)
            .label_style(font(10.0, TEXT, HPos::Left))
            .x_label_formatter(&|value| tick(*value))
            .draw()?;
        let area = chart.plotting_area();
        for (lane, side) in row.sides.iter().enumerate() {
            let middle = lane as f64 + 0.5;
            let color = color(&side.name);
            let (x, y) = chart.backend_coord(&(0.0, middle));
            page.draw_text(&side.name, &font(12.0, color, HPos::Right), (x - 10, y))?;
            for (index, value) in side.values.iter().enumerate() {
                // Offset and translucent, so that equal values remain visible.
                let y = middle + (index % 5) as f64 * 0.1 - 0.2;
                area.draw(&Circle::new((*value, y), 4, color.mix(0.75).filled()))?;
            }
            if let Some(x) = side.median {
                let bar = [(x, middle - 0.375), (x, middle + 0.375)];
                area.draw(&PathElement::new(bar, BLACK.stroke_width(2)))?;
            }
        }
    }
    Ok(page.present()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Run with `UPDATE=1` to redraw the plots.
    #[test]
    fn published_plots_match_published_results() -> Result<()> {
        let docs = Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join("../../docs/benchmarks");
        let run = serde_json::from_str(std::fs::read_to_string(docs.join("core.json"))?.leak())?;
        if std::env::var_os("UPDATE").is_some() {
            write(&docs, &run)?;
        }
        for (name, plot) in PLOTS {
            let mut svg = String::new();
            plot(&mut svg, &run)?;
            let is_current = svg == std::fs::read_to_string(docs.join(name))?;
            assert!(is_current, "{name} is out of date; run this test with UPDATE=1");
        }
        Ok(())
    }
}
