//! A line chart of the last minutes, as SVG in a page.

use std::error::Error;
use std::time::Duration;

use maud::{Markup, PreEscaped, html};
use plotters::prelude::{BindKeyPoints as _, ChartBuilder, Color as _, IntoDrawingArea as _, LineSeries, RGBColor, SVGBackend};
use tenure_common::output::axis_top;

/// The picture fits a telephone at this size, so its labels need not shrink there.
const SIZE: (u32, u32) = (360, 150);
/// Both axes run from 0 to this number. The labels give the real values.
const SCALE: i32 = 1000;
/// `status.css` replaces these colours by those of the light or dark scheme.
const LINE_COLOURS: [(RGBColor, &str); 2] = [(RGBColor(0x25, 0x63, 0xc9), "first"), (RGBColor(0xd9, 0x73, 0x1a), "second")];
const GRID_COLOUR: RGBColor = RGBColor(0xd5, 0xdb, 0xe3);

/// Values that were taken at equal intervals, oldest first. NaN leaves a gap.
pub(crate) struct Line<'a> {
    pub(crate) name: &'a str,
    pub(crate) values: Vec<f64>,
}

pub(crate) struct Chart<'a> {
    pub(crate) title: &'a str,
    /// At most two.
    pub(crate) lines: &'a [Line<'a>],
    /// The time between two values.
    pub(crate) every: Duration,
    /// The time that the chart spans, which ends now. An even number of minutes.
    pub(crate) minutes: u32,
    pub(crate) of_bytes: bool,
    /// Writes a value with its unit.
    pub(crate) label: fn(f64) -> String,
}

#[expect(clippy::cast_possible_truncation, reason = "a fraction is at most 1")]
fn scaled(fraction: f64) -> i32 {
    (fraction * f64::from(SCALE)).round() as i32
}

impl Chart<'_> {
    /// The values that the chart spans, newest first. Each has its place from 0 to 1 on the time axis.
    fn points(&self, line: &Line<'_>) -> Vec<(f64, f64)> {
        let step = self.every.as_secs_f64() / f64::from(self.minutes * 60);
        let places = (0..).map(|back| 1.0 - f64::from(back) * step).take_while(|place| *place >= 0.0);
        places.zip(line.values.iter().rev().copied()).collect()
    }

    fn svg(&self) -> Result<String, Box<dyn Error>> {
        let highest = self.lines.iter().flat_map(|line| self.points(line)).map(|(_, value)| value).fold(0.0, f64::max);
        let top = axis_top(highest, self.of_bytes);
        let mut svg = String::new();
        {
            let area = SVGBackend::with_string(&mut svg, SIZE).into_drawing_area();
            let axis = || (0..SCALE).with_key_points(vec![0, SCALE / 2, SCALE]);
            let mut chart = ChartBuilder::on(&area)
                .margin_top(8)
                .margin_right(16)
                .x_label_area_size(24)
                .y_label_area_size(72)
                .build_cartesian_2d(axis(), axis())?;
            let time = |place: &i32| match u32::try_from(SCALE - place).unwrap_or(0) * self.minutes / SCALE.unsigned_abs() {
                0 => "now".to_owned(),
                minutes => format!("{minutes} min ago"),
            };
            let value = |height: &i32| (self.label)(top * f64::from(*height) / f64::from(SCALE));
            chart
                .configure_mesh()
                .axis_style(GRID_COLOUR)
                .bold_line_style(GRID_COLOUR)
                .label_style(("sans-serif", 15))
                .x_label_formatter(&time)
                .y_label_formatter(&value)
                .draw()?;
            for (line, (colour, _)) in self.lines.iter().zip(LINE_COLOURS) {
                for run in self.points(line).split(|(_, value)| value.is_nan()).filter(|run| !run.is_empty()) {
                    let points = run.iter().map(|(place, value)| (scaled(*place), scaled(value / top)));
                    // A single value would have no line.
                    let dot_size = if run.len() == 1 { 2 } else { 0 };
                    chart.draw_series(LineSeries::new(points, colour.stroke_width(2)).point_size(dot_size))?;
                }
            }
            area.present()?;
        }
        Ok(svg)
    }

    /// The chart with its title, and with each line's newest value.
    pub(crate) fn figure(&self) -> Markup {
        let newest =
            |line: &Line<'_>| line.values.last().copied().filter(|value| !value.is_nan()).map_or("–".to_owned(), self.label);
        html! {
            figure {
                figcaption {
                    b { (self.title) }
                    @for (line, (_, class)) in self.lines.iter().zip(LINE_COLOURS) {
                        " " span class=(class) { (line.name) " " (newest(line)) }
                    }
                }
                @match self.svg() {
                    Ok(svg) => div role="img" aria-label={ (self.title) " in the last " (self.minutes) " minutes" } { (PreEscaped(svg)) },
                    Err(error) => p.bad { "The chart cannot be drawn: " (error) },
                }
            }
        }
    }
}
