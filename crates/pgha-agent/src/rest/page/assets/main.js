// Polls the agent and updates the page.

import { showBackups } from "./backups.js";
import { showDisturbances } from "./disturbances.js";
import { showFindings } from "./findings.js";
import { showHistory } from "./history.js";
import { showTopology } from "./topology.js";
import { showDisconnected, showVerdict } from "./verdict.js";

const INTERVAL_MS = 1000;
const TIMEOUT_MS = 3000;

let last = null;

async function fetchStatus() {
  // A relative URL would inherit a password from the address bar, which fetch refuses.
  const response = await fetch(`${location.origin}/ui/status`, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (!response.ok) throw new Error(`HTTP ${response.status}: ${await response.text()}`);
  return response.json();
}

async function update() {
  try {
    const status = await fetchStatus();
    // After an upgrade, these scripts may not understand the new agent.
    if (last && last.status.version !== status.version) return location.reload();
    for (const show of [showTopology, showFindings, showHistory, showDisturbances, showBackups, showVerdict]) show(status);
    document.querySelector("main").hidden = false;
    last = { status, receivedAt: Date.now() };
  } catch (error) {
    showDisconnected(last, error);
  }
}

// A hidden tab sends no requests, so its title must not keep a verdict.
async function whileHidden() {
  if (!document.hidden) return;
  document.title = last ? `${last.status.cluster} · pgha` : "pgha";
  document.body.dataset.stale = "true";
  await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
}

for (;;) {
  await update();
  await new Promise((resolve) => setTimeout(resolve, INTERVAL_MS));
  await whileHidden();
}
