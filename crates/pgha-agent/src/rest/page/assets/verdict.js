// The header and the verdict, including the warning that the data is stale.

import { el, icon, show, symbol } from "./dom.js";
import { duration, time } from "./format.js";

function showBanner({ level, title, detail }, cluster, stale) {
  document.getElementById("verdict").dataset.level = level;
  show("verdict", icon(level), el("strong", title), el("p", detail));
  document.title = `${symbol(level)} ${title} · ${cluster}`;
  document.body.dataset.stale = stale;
}

export function showVerdict(status) {
  const { postgres_version: version, scheduled_switchover: scheduled } = status;
  const about = [
    version && `PostgreSQL ${Math.floor(version / 10000)}.${version % 10000}`,
    status.site && `${status.site.mode} site, generation ${status.site.generation}`,
    status.synchronous ? "synchronous replication" : "asynchronous replication",
    status.paused ? "automatic failover paused" : "automatic failover on",
    scheduled && `switchover scheduled for ${time(scheduled.at)}`,
  ];
  show("cluster", status.cluster);
  show("about", about.filter(Boolean).join(" · "));
  show("freshness", el("b", status.stale ? "Stale" : "Live"), time(status.now));
  show("served", `Served by ${status.served_by} · pgha ${status.version} · read-only`);
  showBanner(status.verdict, status.cluster, Boolean(status.stale));
}

/** `last` is the last status that was shown, if there is one. */
export function showDisconnected(last, error) {
  if (!last) {
    const detail = `Cannot load the status (${error.message}). Retrying.`;
    return showBanner({ level: "unknown", title: "No data", detail }, "pgha", true);
  }
  const { served_by: name, cluster, now } = last.status;
  const detail = `The agent on ${name} is unreachable. This is the state of ${time(now)}; try another member's page.`;
  show("freshness", el("b", "Stale"), `last update ${duration(Date.now() - last.receivedAt)} ago`);
  showBanner({ level: "unknown", title: "Stale data", detail }, cluster, true);
}
