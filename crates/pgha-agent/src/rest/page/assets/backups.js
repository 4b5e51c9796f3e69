// The recovery window, the last restore test and the newest backups.

import { el, icon, show, withCode } from "./dom.js";
import { ago, bytes, duration, plural, time } from "./format.js";

const KINDS = { full: "Full", diff: "Differential", incr: "Incremental" };

const tile = (label, level, value, detail) =>
  el("div.tile", el("p.label", label), el("p.value", icon(level), value), el("p.muted", detail));

const problem = (text) => el("p.problem", icon("critical"), el("span", withCode(text)));

function windowTile(spans, gaps) {
  const newest = spans.at(-1);
  if (!newest) return tile("Recovery window", "warning", "None", "Nothing can be restored yet");
  const length = duration(Date.parse(newest.to) - Date.parse(newest.from));
  if (gaps.length) return tile("Recovery window", "warning", length, `${plural(gaps.length, "gap")} in the WAL archive`);
  return tile("Recovery window", "ok", length, "Continuous WAL");
}

function backupTile(backup, now, findings) {
  if (!backup) return tile("Last backup", "warning", "None", "No backup has completed");
  const isBad = backup.has_page_errors || ["backup_late", "backup_unrestorable"].some((code) => findings.has(code));
  return tile("Last backup", isBad ? "warning" : "ok", ago(backup.ended, now), `${KINDS[backup.kind]}, ${bytes(backup.database_bytes)}`);
}

const ofRepository = ({ repository }) => (repository ? ` of repo${repository}` : "");

function testTile(test, now, findings) {
  const level = findings.has("restore_test_overdue") ? "warning" : test ? "ok" : "unknown";
  if (!test) return tile("Restore test", level, "None yet", "No test has run");
  const detail = `${ago(test.started, now)} on ${test.member}, took ${duration(test.duration_seconds * 1000)}`;
  const label = `Restore test${ofRepository(test)}`;
  return test.failure ? tile(label, "critical", "Failed", detail) : tile(label, level, "Passed", detail);
}

/** A time axis with the spans that can be restored, and a mark for each listed backup. */
function windowBar(spans, backups) {
  const [start, end] = [spans[0].from, spans.at(-1).to];
  const share = (iso) => (100 * (Date.parse(iso) - Date.parse(start))) / Math.max(Date.parse(end) - Date.parse(start), 1);
  const place = (element, from, to) => {
    const clamp = (iso) => Math.min(Math.max(share(iso), 0), 100);
    element.style.left = `${clamp(from)}%`;
    if (to) element.style.right = `${to === end ? 0 : 100 - clamp(to)}%`;
    return element;
  };
  const bar = el(
    "div.bar",
    spans.map(({ from, to }) => place(el("span.span"), from, to)),
    backups.map(({ kind, ended }) => place(el(`span.mark.${kind}`), ended)),
  );
  const ranges = spans.map(({ from, to }) => el("p.range", el("span", `From ${time(from)}`), el("span", `to ${time(to)}`)));
  return el("div.window", bar, ranges);
}

function table(backups) {
  const row = (cell, [label, kind, ended, repository, size]) =>
    el("tr", el(`${cell}.wide`, label), el(cell, kind), el(cell, ended), el(cell, repository), el(`${cell}.number`, size));
  const values = (backup) => [
    el("code", backup.label),
    KINDS[backup.kind] + (backup.has_page_errors ? " (page errors)" : ""),
    time(backup.ended),
    backup.repository,
    bytes(backup.stored_bytes),
  ];
  return el(
    "table",
    el("thead", row("th", ["Label", "Type", "Completed", "Repo", "Stored"])),
    el("tbody", backups.map((backup) => row("td", values(backup)))),
  );
}

export function showBackups({ backups, members, now }) {
  if (backups.state === "unconfigured") return show("backups", el("p.empty", "The cluster has no pgBackRest repository."));
  if (backups.state === "loading") return show("backups", el("p.empty", icon("busy"), "Reading the repositories."));
  const { errors, count, newest, window, listed_at: listedAt } = backups.repositories;
  const { spans, gaps } = window ?? { spans: [], gaps: [] };
  const tests = backups.restore_tests.length > 0 ? backups.restore_tests : [null];
  const findings = new Set(members.flatMap(({ agent }) => agent.findings ?? []).map(({ code }) => code));
  const isUnreadable = errors.length > 0 && count === 0;
  const tiles = isUnreadable
    ? ["Recovery window", "Last backup"].map((label) => tile(label, "unknown", "Unknown", "Cannot read the repository"))
    : [windowTile(spans, gaps), backupTile(newest[0], now, findings)];
  show(
    "backups",
    el("div.tiles", tiles, tests.map((test) => testTile(test, now, findings))),
    errors.map(problem),
    tests.map((test) => test?.failure && problem(`The restore test${ofRepository(test)} failed: ${test.failure}`)),
    spans.length > 0 && windowBar(spans, newest),
    count > 0 && table(newest),
    el("p.muted.listed", count > 0 && `${newest.length} of ${plural(count, "backup")} · `, `listed ${ago(listedAt, now)}`),
  );
}
