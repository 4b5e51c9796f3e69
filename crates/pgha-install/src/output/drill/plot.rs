//! The SVG plot of a drill: commits per second over time, with the faults and their write gaps. It contains no names.

use std::time::Duration;

use super::report::DrillReport;

const WIDTH: f64 = 960.0;
const HEIGHT: f64 = 320.0;
/// The edges of the area inside the axes.
const LEFT: f64 = 44.0;
const RIGHT: f64 = WIDTH - 16.0;
const TOP: f64 = 48.0;
const BOTTOM: f64 = HEIGHT - 44.0;
/// About the width of the longest label. One that would cross the right edge ends at its fault instead.
const LABEL: f64 = 170.0;

pub(super) fn svg(report: &DrillReport) -> String {
    let (seconds, interval) = (report.duration.as_secs_f64().max(1.0), report.interval.as_secs_f64());
    let rates: Vec<f64> = report.rows_per_interval.iter().map(|rows| f64::from(*rows) / interval).collect();
    let peak = rates.iter().copied().fold(1.0, f64::max);
    let rate_step = tick_step(peak, 5.0);
    let top_rate = (peak / rate_step).ceil() * rate_step;
    let x = |at: f64| LEFT + (RIGHT - LEFT) * (at / seconds).min(1.0);
    let y = |rate: f64| BOTTOM - (BOTTOM - TOP) * rate / top_rate;
    let band = |class: &str, from: Duration, to: Duration| {
        let (left, right, height) = (x(from.as_secs_f64()), x(to.as_secs_f64()), BOTTOM - TOP);
        let width = (right - left).max(1.0);
        format!("<rect class='{class}' x='{left:.1}' y='{TOP}' width='{width:.1}' height='{height}'/>")
    };

    let (mut parts, mut labels) = (Vec::new(), Vec::new());
    for (result, index) in report.faults.iter().zip(0_u32..) {
        parts.push(band("fault", result.started, result.ended));
        parts.push(band("gap", result.gap_started, result.gap_started + result.write_gap));
        // Labels alternate between two lines, so that those of close faults do not overlap.
        let (at, line) = (x(result.started.as_secs_f64()), 16.0 + 18.0 * f64::from(index % 2));
        let (anchor, dx) = if at + LABEL > WIDTH { ("end", -5) } else { ("start", 5) };
        let (title, gap) = (result.fault.title(), result.write_gap.as_secs_f64());
        parts.push(format!("<path class='mark' d='M{at:.1} {}V{BOTTOM}'/>", line - 11.0));
        labels.push(format!(
            "<text class='label' x='{at:.1}' dx='{dx}' y='{line}' text-anchor='{anchor}'>{title}: {gap:.2} s</text>"
        ));
    }
    // Drawn last, so that the next fault's line does not cross a label.
    parts.append(&mut labels);
    for rate in ticks(rate_step, top_rate) {
        let (at, end) = (y(rate), LEFT - 8.0);
        parts.push(format!(
            "<path class='grid' d='M{LEFT} {at:.1}H{RIGHT}'/>\
             <text x='{end}' y='{at:.1}' dy='4' text-anchor='end'>{rate}</text>"
        ));
    }
    for at in ticks(tick_step(seconds, 12.0), seconds) {
        parts.push(format!("<text x='{:.1}' y='{BOTTOM}' dy='18' text-anchor='middle'>{at}</text>", x(at)));
    }
    let step = |(rate, end): (&f64, u32)| format!("V{:.1}H{:.1}", y(*rate), x(f64::from(end) * interval));
    let steps: String = rates.iter().zip(1..).map(step).collect();
    parts.push(format!("<path class='writes' d='M{LEFT} {BOTTOM}{steps}'/>"));
    let middle = f64::midpoint(LEFT, RIGHT);
    parts.push(format!("<text x='{middle}' y='{HEIGHT}' dy='-4' text-anchor='middle'>seconds since the start</text>"));
    format!(
        "<svg viewBox='0 0 {WIDTH} {HEIGHT}' role='img' aria-label='Commits per second over time'>\n{}\n</svg>",
        parts.join("\n")
    )
}

/// The smallest of 1, 2, 5, 10, 20 and so on that divides `range` into at most `most` parts.
fn tick_step(range: f64, most: f64) -> f64 {
    let mut steps = (0..9).flat_map(|power| [1.0, 2.0, 5.0].map(|digit| digit * 10_f64.powi(power)));
    steps.find(|step| range / step <= most).unwrap_or(range)
}

fn ticks(step: f64, end: f64) -> impl Iterator<Item = f64> {
    (0..u32::MAX).map(move |index| f64::from(index) * step).take_while(move |tick| *tick <= end)
}

#[cfg(test)]
mod tests {
    use super::super::report::tests::sample;
    use super::*;

    #[test]
    fn ticks_are_round_numbers() {
        let labels = |range| ticks(tick_step(range, 5.0), range).map(|it| format!("{it} ")).collect::<String>();
        assert_eq!([1.0, 44.4, 100.0].map(labels), ["0 1 ", "0 10 20 30 40 ", "0 20 40 60 80 100 "]);
    }

    #[test]
    fn a_gap_is_drawn_where_it_happened_and_an_empty_drill_has_a_plot() {
        let mut report = DrillReport { duration: Duration::from_secs(90), ..sample() };
        assert!(svg(&report).contains("<rect class='gap' x='192.0' y='48' width='24.0'"), "10 units a second");
        (report.duration, report.faults, report.rows_per_interval) = (Duration::ZERO, Vec::new(), Vec::new());
        assert!(!svg(&report).contains("NaN") && !svg(&report).contains("inf"));
    }
}
