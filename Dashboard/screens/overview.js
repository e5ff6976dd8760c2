// The cluster at a glance.

import { loadActionTypes } from "../core/action-types.js";
import { get, session } from "../core/api.js";
import { clusterProblems } from "../core/cluster-problems.js";
import { h, patch, replace } from "../core/dom.js";
import { duration, number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { isBacklogKnown, onStatus, status } from "../core/status.js";
import { poll } from "../core/tasks.js";
import { PERIOD, lineChart, sparkline } from "../components/chart.js";
import { button } from "../components/form.js";
import { card, figure, pageHeader } from "../components/layout.js";
import { queueCard } from "../components/queues.js";
import { backlogCount } from "../components/sinks.js";
import { errorState, loadingState, messageOf, missingNodes, notice } from "../components/states.js";
import { factTable } from "./overview/facts.js";
import { assess, members, verdict } from "./overview/health.js";
import { memberChanges, nodeTable, showJoinCommand } from "./overview/nodes.js";
import { problemCard } from "./overview/problems.js";
import { topology } from "./overview/topology.js";
import { healthCard } from "./overview/verdicts.js";

/** Counters are sampled every 10 s. */
const PER_SECOND = 0.1;

/**
 * @param {MonitorSample[]} samples
 * @param {string} name
 * @returns {import("../components/chart.js").Point[]}
 */
function points(samples, name, scale = 1) {
  return samples.map((sample) => [sample.time_stamp, (sample[name] ?? 0) * scale]);
}

/**
 * @param {Overview} overview
 * @param {MonitorSample[]} samples
 */
function figures({ connections, rates, queued, oldest_age_ms: age, dead_letters: deadLetters }, samples) {
  const counted = samples.filter((sample) => !sample.backlog_unknown);
  const chart = (/** @type {string} */ name, colour = "first", from = samples) => sparkline(points(from, name), colour);
  const current = (/** @type {number} */ value) => (status.error ? t("Unknown") : number(value));
  const note = !status.error && "/s";
  return [
    figure(t("Connections"), current(connections), { chart: chart("live_connections"), href: href("clients") }),
    figure(t("Messages in"), current(rates.received), { note, chart: chart("received"), href: href("topics") }),
    figure(t("Messages out"), current(rates.sent), { note, chart: chart("sent", "second") }),
    figure(t("No subscribers"), current(rates.no_subscribers), { note, chart: chart("no_subscribers", "faint") }),
    figure(t("Lost"), current(rates.lost), {
      note,
      chart: chart("lost", "third"),
      href: href("messages", "", { event: "delivery.dropped", range: "1h" }),
    }),
    figure(t("Queued rows"), backlogCount(queued), {
      note: isBacklogKnown() && queued > 0 && age != null && t("oldest {age}", { age: duration(age) }),
      chart: chart("queued", "first", counted),
      href: href("actions"),
    }),
    figure(t("Dead letters"), backlogCount(deadLetters), {
      chart: chart("dead_letters", deadLetters ? "failing" : "first", counted),
      href: href("actions"),
    }),
  ];
}

/** @param {Page} page */
export function render(page) {
  const { root, signal } = page;
  const [summary, drawing, details] = [
    h("div", { class: "stack" }, loadingState()),
    h("div"),
    h("div", { class: "stack" }),
  ];
  const historyFailure = h("div");
  const chart = lineChart(t("Messages per second"));
  const charts = h(
    "div",
    { class: "overview-charts", hidden: true },
    card(t("Messages per second"), null, historyFailure, chart.element),
    card(t("Topology"), null, drawing),
  );
  /** @type {MonitorSample[]} */
  let samples = [];
  /** @type {HealthSummary | null} */
  let health = null;
  /** @type {QueueList | null} */
  let queues = null;
  /** @type {unknown} */
  let healthError = null;

  function draw() {
    const { overview, error } = status;
    if (!overview) return error && patch(summary, errorState(error, status.refresh));
    const nodes = members(overview);
    const unexplained = overview.missing_nodes?.filter((name) => !nodes.some(({ node }) => node === name));
    const problems = clusterProblems(overview.alarms, health?.problems ?? [], assess(overview).tells ?? []);
    patch(
      summary,
      verdict(overview, problems),
      h("div", { class: "figures" }, figures(overview, samples)),
      missingNodes(unexplained),
      !error && memberChanges(overview),
      problemCard(problems),
      !error && queues && queueCard(queues),
      !error && (health ? healthCard(health) : !!healthError && notice("warning", messageOf(healthError))),
    );
    patch(drawing, topology(nodes));
    const add = session.isAdministrator && button(t("Add a node"), () => showJoinCommand(overview));
    patch(
      details,
      card(t("Nodes"), add, nodeTable(overview, page)),
      nodes.length > 1 && card(t("Links, disks and clocks"), null, factTable(nodes)),
    );
    // The nodes' last known states would look like their present ones.
    charts.hidden = details.hidden = !!error;
    chart.set([
      { label: t("In"), colour: "first", points: points(samples, "received", PER_SECOND) },
      { label: t("Out"), colour: "second", points: points(samples, "sent", PER_SECOND) },
      { label: t("Lost"), colour: "third", points: points(samples, "lost", PER_SECOND) },
    ]);
  }

  replace(root, pageHeader(t("Overview")), summary, charts, details);
  onStatus(signal, draw);
  poll(
    signal,
    5000,
    async (run) => {
      [health, queues] = await Promise.all([get("health_summary", {}, run), get("queues", {}, run), loadActionTypes(run)]);
      draw();
    },
    (error) => {
      health = queues = null;
      healthError = error;
      draw();
    },
  );
  poll(
    signal,
    10000,
    async (run) => {
      samples = await get("monitor", { latest: PERIOD / 1000 }, run);
      patch(historyFailure);
      draw();
    },
    (error) => patch(historyFailure, notice("warning", messageOf(error))),
  );
}
