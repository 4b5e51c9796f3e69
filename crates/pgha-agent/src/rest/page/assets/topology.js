// The picture of the cluster: load balancers, the primary, its standbys, and ZooKeeper.

import { el, icon, sentence, show, withData } from "./dom.js";
import { bytes, duration, lsn, plural } from "./format.js";

const ROLES = {
  primary: "Primary",
  promoting: "Being promoted",
  standby_leader: "Standby leader",
  sync: "Synchronous standby",
  quorum: "Quorum standby",
  async: "Asynchronous standby",
  former_primary: "Former primary",
  absent: "Absent",
};

const fact = (label, value) => value != null && el("div", el("dt", label), el("dd", value));

function note({ agent, role }) {
  if (agent.state === "reachable") return sentence(agent.reason);
  if (agent.state === "unreachable") return "Its agent does not respond";
  return role === "absent" ? "Its agent has no ZooKeeper session" : "Waiting for its agent";
}

function tags(member) {
  const set = Object.entries(member.tags).filter(([, value]) => value !== false);
  const labels = set.map(([name, value]) => (value === true ? name : `${name}: ${value}`));
  if (member.pending_restart) labels.unshift("restart pending");
  return labels.length > 0 && el("p.tags", labels.map((label) => el("span.tag", label)));
}

function sourceFacts({ source, lag_bytes: lag, lag_ms: age }) {
  const behind = [lag != null && bytes(lag), age != null && duration(age)].filter(Boolean).join(" · ");
  return [fact("Source", source ?? "unavailable"), fact("Behind the source", behind || "unknown")];
}

function card(member) {
  const { name, role, level, address, lag_bytes: lag } = member;
  // The znode of a host that has just failed still has its last state.
  const isOutdated = member.agent.state === "unreachable" && role !== "absent";
  const element = el(
    "article.member",
    el("p.role", ROLES[role]),
    el("div.name", el("h3", name), icon(level)),
    address && el("p.address", address),
    el(
      "dl",
      fact("State", isOutdated ? "unreachable" : member.state),
      fact("Timeline", member.timeline),
      fact("WAL position", member.lsn == null ? null : lsn(member.lsn)),
      fact("Replay lag", lag == null ? null : bytes(lag)),
      role === "standby_leader" && member.agent.site && sourceFacts(member.agent.site),
    ),
    el("p.note", note(member)),
    tags(member),
  );
  return withData(element, { name, role, level, longName: name.length > 16 });
}

function chip(level, name, text, data = {}) {
  return withData(el("li.chip", icon(level), el("div", el("b", name), el("span", text))), { level, ...data });
}

function balancer({ address, level, checks }) {
  if (!checks) return chip(level, address, "sends no health checks");
  return chip(level, address, level === "ok" ? `checks ${plural(checks, "member")}` : "does not check the primary");
}

function zookeeperServer({ address, state, mode, latency_ms: latency }) {
  if (state === "serving") {
    const text = [mode ?? "serving", latency != null && `${latency} ms`].filter(Boolean).join(" · ");
    return chip("ok", address, text, { mode: mode ?? "" });
  }
  if (state === "idle") return chip("warning", address, "no quorum");
  return chip(state === "unreachable" ? "critical" : "unknown", address, state);
}

/** The style of the line that leads to a standby. */
function link({ role, state, agent }, hasLeader) {
  if (!hasLeader || state !== "streaming" || agent.state === "unreachable") return "broken";
  return role === "async" ? "async" : "sync";
}

export function showTopology({ members, balancers, zookeeper, site }) {
  const isStandbySite = ["standby", "promoting", "fenced"].includes(site?.mode);
  const leader = members.find(({ role }) => ["primary", "promoting", "standby_leader"].includes(role));
  const standbys = members.filter((member) => member !== leader);
  const hasLeader = leader != null && leader.role !== "promoting" && leader.agent.state !== "unreachable";
  const missing = isStandbySite ? "No standby leader" : "No primary";
  const vacancy = withData(
    el("article.member", el("div.name", el("h3", missing), icon("critical")), el("p.note", "The leader lock is free")),
    { level: "critical", role: "vacant" },
  );
  const tier = (name, label, content) => el(`div.tier.${name}`, el("p.label", label), content);
  const picture = el(
    "div.picture",
    balancers.length > 0 && tier("balancers", "Load balancers", el("ul", balancers.map(balancer))),
    tier("leader", isStandbySite ? "Read-only" : "Writes", leader ? card(leader) : vacancy),
    standbys.length > 0 &&
      tier("standbys", "Standbys", el("ul", standbys.map((it) => withData(el("li", card(it)), { link: link(it, hasLeader) })))),
  );
  show(
    "topology",
    withData(picture, { many: standbys.length > 3, writable: hasLeader }),
    el("div.zookeeper", el("p.label", "ZooKeeper"), el("ul", zookeeper.map(zookeeperServer))),
  );
}
