// The findings of all members with their advice, and the agents that report a warning or do not respond.

import { el, icon, sentence, show, withCode, withData } from "./dom.js";
import { ago, plural } from "./format.js";

/** Members that report the same problem share one entry. */
function problems(members) {
  const merged = new Map();
  const add = (name, problem) => {
    if (!merged.has(problem.text)) merged.set(problem.text, { ...problem, names: [] });
    merged.get(problem.text).names.push(name);
  };
  for (const { name, agent } of members.filter(({ agent }) => agent.state === "unreachable")) {
    add(name, { level: "critical", text: `cannot reach the agent at ${agent.error}` });
  }
  for (const { name, agent } of members.filter(({ agent }) => agent.state === "reachable")) {
    if (agent.level === "warning") add(name, { level: "warning", text: agent.reason, since: agent.since });
    for (const finding of agent.findings) add(name, { level: "warning", ...finding });
  }
  return [...merged.values()];
}

function entry({ level, names, code, text, advice, since }, now) {
  const origin = el("p.origin", el("b", names.join(", ")), code && el("code", code), since && el("span.muted", ago(since, now)));
  const body = el("div", origin, el("p", withCode(text)), advice && el("p.advice", withCode(sentence(advice))));
  return withData(el("li.finding", icon(level), body), { level });
}

export function showFindings({ members, now }) {
  const entries = problems(members).map((problem) => entry(problem, now));
  if (entries.length) return show("findings", el("ul", entries));
  const reporting = members.filter(({ agent }) => agent.state === "reachable").length;
  const level = reporting === members.length ? "ok" : "unknown";
  show("findings", el("p.empty", icon(level), `No findings. ${reporting} of ${plural(members.length, "agent")} checked.`));
}
