//! A drill's report as one HTML file, without scripts or outside assets.

use html_escape::encode_text;

use super::plot;
use super::report::{DrillReport, Verdict};
use super::text::{COLUMNS, cells, headline, notes};

const STYLE: &str = include_str!("report.css");

/// The whole page.
pub fn html(report: &DrillReport) -> String {
    let element = |tag: &str, text: &str| format!("<{tag}>{}</{tag}>", encode_text(text));
    let header = COLUMNS.map(|column| element("th", column)).concat();
    let rows = report.faults.iter().map(|result| {
        let class = if result.passed() { "" } else { " class='failed'" };
        format!("<tr{class}>{}</tr>\n", cells(result).map(|cell| element("td", &cell)).concat())
    });
    let rows: String = rows.collect();
    let notes: String = notes(report).iter().map(|note| element("li", note)).collect();
    let headline = headline(report);
    let (cluster, headline, plot) = (encode_text(&report.cluster), encode_text(&headline), plot::svg(report));
    let (started, seconds) = (report.started.strftime("%Y-%m-%d %H:%M:%S UTC"), report.duration.as_secs());
    let mode = if report.synchronous { "synchronous" } else { "asynchronous" };
    let verdict = if report.verdict == Verdict::Passed { "passed" } else { "failed" };
    let version = env!("CARGO_PKG_VERSION");
    format!(
        "<!doctype html>
<html lang='en'>
<head>
<meta charset='utf-8'>
<meta name='viewport' content='width=device-width, initial-scale=1'>
<meta http-equiv='Content-Security-Policy' content=\"default-src 'none'; style-src 'unsafe-inline'\">
<title>Failover drill of {cluster}</title>
<style>
{STYLE}</style>
</head>
<body>
<h1>Failover drill of {cluster}</h1>
<p class='muted'>{started} · {seconds} s · {mode} replication · pgha-install {version}</p>
<p class='verdict {verdict}'>{headline}</p>
<div class='wide'><table>
<tr>{header}</tr>
{rows}</table></div>
<ul>{notes}</ul>
<h2>Commits per second</h2>
<div class='wide'>{plot}</div>
<p class='muted'><span class='key gap'></span> write gap <span class='key fault'></span> fault and recovery</p>
<p class='muted'>One client inserted rows through HAProxy and reconnected after each error. The write gap is the longest
time between two acknowledged commits. A row is lost if its commit was acknowledged and the primary lacked it afterwards.
At full health, every standby streams from the primary and has caught up.</p>
</body>
</html>"
    )
}

#[cfg(test)]
mod tests {
    use super::super::report::tests::sample;
    use super::*;

    #[test]
    fn names_and_errors_stay_text() {
        let (mut report, markup) = (sample(), "<b>&'".to_owned());
        report.faults[0].failure = Some(markup.clone());
        report.faults[2].host.clone_from(&markup);
        report.problems.push(markup.clone());
        (report.final_primary, report.cluster) = (Some(markup.clone()), markup);
        let page = html(&report);
        assert!(!page.contains("<b>"), "{page}");
        assert_eq!(page.matches("&lt;b&gt;&amp;'").count(), 7);
    }

    #[test]
    fn the_page_is_self_contained_and_marks_every_fault() {
        let page = html(&sample());
        assert!(["src=", "href=", "url(", "<script"].iter().all(|outside| !page.contains(outside)));
        assert_eq!(page.matches("<rect class='gap'").count(), 4);
    }
}
