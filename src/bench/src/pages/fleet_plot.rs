//! Plots latency against the size of the fleet.

use std::collections::BTreeMap;

use plotters::prelude::*;
use plotters::style::text_anchor::HPos;

use super::results::Results;
use super::section::number;
use crate::fleet::SIZES;
use crate::plots::{GRID, TEXT, color, font};
use crate::report::OURS;

const SIZE: (u32, u32) = (760, 420);

/// Returns the SVG, with a line for each system that has been measured with several fleets; `None` if there is none.
pub(super) fn draw(results: &Results) -> anyhow::Result<Option<String>> {
    let mut lines = BTreeMap::<&str, Vec<(f64, f64)>>::new();
    for (name, devices) in SIZES {
        for side in results.get(name).and_then(|row| row["sides"].as_array()).into_iter().flatten()
        {
            if let Some((name, p99)) = side["name"].as_str().zip(side["latency_p99_ms"].as_f64()) {
                lines.entry(name).or_default().push((devices as f64, p99.max(1.0)));
            }
        }
    }
    lines.retain(|_, points| points.len() > 1);
    let points = || lines.values().flatten();
    let Some(devices_max) = points().map(|(devices, _)| *devices).reduce(f64::max) else {
        return Ok(None);
    };
    let exponents = || points().map(|(_, ms)| ms.log10());
    let low = exponents().fold(f64::MAX, f64::min).floor() as i32;
    let high = exponents().fold(f64::MIN, f64::max).floor() as i32 + 1;
    let decades: Vec<f64> = (low..=high).map(|exponent| 10_f64.powi(exponent)).collect();

    let mut svg = String::new();
    let page = SVGBackend::with_string(&mut svg, SIZE).into_drawing_area();
    // An opaque background keeps the plot legible on dark pages.
    page.fill(&WHITE)?;
    let title = "99th percentile of latency, by the size of the fleet";
    page.draw_text(title, &font(16.0, TEXT, HPos::Left), (24, 24))?;
    let latencies = (decades[0]..decades[decades.len() - 1]).log_scale().with_key_points(decades);
    let mut chart = ChartBuilder::on(&page)
        .margin(24)
        .margin_top(84)
        .x_label_area_size(44)
        .y_label_area_size(76)
        .build_cartesian_2d(0.0..devices_max * 1.04, latencies)?;
    chart
        .configure_mesh()
        .max_light_lines(0)
        .bold_line_style(GRID)
        .axis_style(GRID)
        .label_style(font(12.0, TEXT, HPos::Left))
        .x_labels(6)
        .x_desc("Devices that each write once a second")
        .x_label_formatter(&|devices| number(Some(*devices)))
        .y_label_formatter(&|ms| format!("{} ms", number(Some(*ms))))
        .draw()?;
    for (index, (name, points)) in lines.iter().rev().enumerate() {
        let color = color(name);
        chart.draw_series(LineSeries::new(points.iter().copied(), color.stroke_width(2)))?;
        chart.draw_series(points.iter().map(|point| Circle::new(*point, 4, color.filled())))?;
        let meaning = match *name {
            OURS => "three nodes, until the change is in a sink's file",
            _ => "one server, until it acknowledges the change",
        };
        let position = (24, 48 + 17 * index as i32);
        page.draw_text(&format!("{name}: {meaning}"), &font(12.0, color, HPos::Left), position)?;
    }
    page.present()?;
    drop((chart, page));
    Ok(Some(svg))
}
