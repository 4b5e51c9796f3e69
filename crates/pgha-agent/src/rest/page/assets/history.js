// The promotions of the cluster, newest first. Each began a timeline.

import { el, show } from "./dom.js";
import { ago, lsn, plural, time } from "./format.js";

// What PostgreSQL writes into the history file unless it recovered to a target.
const PLAIN_PROMOTION = "no recovery target specified";

function entry({ timeline, parent, lsn: position, reason, at, from, to }, now) {
  const tookOver = from && from !== to ? ` took over from ${from}` : " was promoted";
  return el(
    "li.switch",
    el("span.timeline", `TL ${timeline}`),
    el(
      "div",
      el("p", el("b", to ?? "A standby"), tookOver, at && el("span.muted", ` · ${ago(at, now)}`)),
      at && el("p.muted", time(at)),
      el("p.muted", `Branched from timeline ${parent} at ${lsn(position)}`),
      reason !== PLAIN_PROMOTION && el("p.muted", `Recovery target: ${reason}`),
    ),
  );
}

export function showHistory({ history, switches, now }) {
  if (!history.length) return show("history", el("p.empty", "No failover or switchover so far."));
  const omitted = switches - history.length;
  show(
    "history",
    el("ol", history.map((line) => entry(line, now))),
    omitted > 0 && el("p.muted", `${plural(omitted, "earlier promotion")}: see `, el("code", "pghactl history")),
  );
}
