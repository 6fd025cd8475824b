//! A line chart with axes. Its labels are HTML, so they keep their size when the lines stretch to the page.

use std::fmt::Write as _;
use std::time::Duration;

use tenure_common::output::axis_top;

/// Values that were taken at equal intervals, oldest first.
pub(super) struct Line<'a> {
    pub(super) name: &'a str,
    pub(super) values: Vec<f64>,
}

pub(super) struct Chart<'a> {
    pub(super) title: &'a str,
    /// At most two.
    pub(super) lines: &'a [Line<'a>],
    /// The time between two values.
    pub(super) every: Duration,
    /// The time that the chart spans, which ends now. An even number of minutes.
    pub(super) minutes: u32,
    pub(super) of_bytes: bool,
    /// Writes a value with its unit.
    pub(super) label: fn(f64) -> String,
}

impl Chart<'_> {
    pub(super) fn draw(&self, page: &mut String) {
        let Chart { title, lines, every, minutes, of_bytes, label } = *self;
        let (width, step) = (f64::from(minutes * 60), every.as_secs_f64());
        // From now back to the left edge.
        let points = |line: &'_ Line<'_>| -> Vec<(f64, f64)> {
            (0..)
                .map(|back| width - f64::from(back) * step)
                .zip(line.values.iter().rev().copied())
                .take_while(|(x, _)| *x >= 0.0)
                .collect()
        };
        let top = axis_top(lines.iter().flat_map(points).map(|(_, value)| value).fold(0.0, f64::max), of_bytes);
        let (mut legend, mut paths) = (String::new(), String::new());
        for (line, class) in lines.iter().zip(["first", "second"]) {
            let now = label(line.values.last().copied().unwrap_or_default());
            write!(legend, " <span class=\"{class}\">{} {now}</span>", line.name).expect("writing to a string");
            let points: Vec<String> =
                points(line).iter().map(|(x, value)| format!("{x:.0},{:.1}", 100.0 - 100.0 * value / top)).collect();
            write!(paths, "<polyline class=\"{class}\" points=\"{}\"/>", points.join(" ")).expect("writing to a string");
        }
        let [high, middle, low] = [top, top / 2.0, 0.0].map(label);
        writeln!(
            page,
            "<figure><figcaption><b>{title}</b>{legend}</figcaption>\
             <div class=\"y\"><span>{high}</span><span>{middle}</span><span>{low}</span></div>\
             <svg viewBox=\"0 0 {width} 100\" preserveAspectRatio=\"none\" role=\"img\" aria-label=\"{title} in the last {minutes} minutes\">\
             <path class=\"grid\" d=\"M0 0H{width}M0 50H{width}M{half} 0V100\"/><path class=\"axes\" d=\"M0 0V100H{width}\"/>{paths}</svg>\
             <div class=\"x\"><span>{minutes} min ago</span><span>{} min ago</span><span>now</span></div></figure>",
            minutes / 2,
            half = width / 2.0,
        )
        .expect("writing to a string");
    }
}
