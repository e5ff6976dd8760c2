// The cluster at a glance.

import { get, session } from "../core/api.js";
import { h, patch, replace } from "../core/dom.js";
import { duration, number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { onStatus, status } from "../core/status.js";
import { poll } from "../core/tasks.js";
import { alarmTitle } from "../core/vocabulary.js";
import { PERIOD, lineChart, sparkline } from "../components/chart.js";
import { button } from "../components/form.js";
import { card, figure, pageHeader } from "../components/layout.js";
import { sinkLink } from "../components/links.js";
import { errorState, loadingState, messageOf, missingNodes, notice } from "../components/states.js";
import { members, verdict } from "./overview/health.js";
import { nodeTable, showJoinCommand } from "./overview/nodes.js";
import { topology } from "./overview/topology.js";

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
  const chart = (/** @type {string} */ name, colour = "first") => sparkline(points(samples, name), colour);
  const note = t("per second");
  const drops = href("messages", "", { event: "message.dropped", range: "1h" });
  return [
    figure(t("Connections"), number(connections), { chart: chart("live_connections"), href: href("clients") }),
    figure(t("Messages in"), number(rates.received), { note, chart: chart("received"), href: href("messages") }),
    figure(t("Messages out"), number(rates.sent), { note, chart: chart("sent", "second") }),
    figure(t("Dropped"), number(rates.dropped), { note, chart: chart("dropped", "third"), href: drops }),
    figure(t("Queued deliveries"), number(queued), {
      note: queued > 0 && age != null && t("oldest {age}", { age: duration(age) }),
      chart: chart("queued"),
      href: href("deliveries"),
    }),
    figure(t("Dead letters"), number(deadLetters), {
      chart: chart("dead_letters", deadLetters ? "failing" : "first"),
      href: href("deliveries"),
    }),
  ];
}

/**
 * Every node raises some alarms, so they are grouped by name.
 * @param {Alarm[]} alarms
 */
function alarmList(alarms) {
  const names = [...new Set(alarms.map(({ name }) => name))];
  return (
    names.length > 0 &&
    card(
      t("Alarms"),
      null,
      h(
        "ul",
        { class: "alarms" },
        names.map((name) => {
          const raised = alarms.filter((alarm) => alarm.name === name);
          const sink = /^(?:action|rows_lost|publishers_held):(.*)/.exec(name)?.[1];
          const since = Math.min(...raised.map((alarm) => Date.parse(alarm.activate_at)));
          const nodes = raised.map(({ node }) => node).join(", ");
          return h(
            "li",
            {},
            h("div", { class: "row" }, h("strong", {}, alarmTitle(name)), sink && sinkLink(sink)),
            h("p", { lang: "en" }, raised[0].message),
            h(
              "small",
              { class: "muted" },
              t("For {age}, on {nodes}", { age: duration(Math.max(0, Date.now() - since)), nodes }),
            ),
          );
        }),
      ),
    )
  );
}

/** @param {Page} page */
export function render({ root, signal }) {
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

  function draw() {
    const { overview, error } = status;
    if (!overview) return error && patch(summary, errorState(error, status.refresh));
    const nodes = members(overview);
    const unexplained = overview.missing_nodes?.filter((name) => !nodes.some(({ node }) => node === name));
    const showAlarms = () => details.querySelector(".alarms")?.scrollIntoView({ block: "center" });
    patch(
      summary,
      verdict(overview, showAlarms),
      missingNodes(unexplained),
      h("div", { class: "figures" }, figures(overview, samples)),
    );
    patch(drawing, topology(nodes));
    const add = session.isAdministrator && button(t("Add a node"), () => showJoinCommand(overview));
    patch(details, card(t("Nodes"), add, nodeTable(overview)), alarmList(overview.alarms));
    charts.hidden = false;
    chart.set([
      { label: t("In"), colour: "first", points: points(samples, "received", PER_SECOND) },
      { label: t("Out"), colour: "second", points: points(samples, "sent", PER_SECOND) },
      { label: t("Dropped"), colour: "third", points: points(samples, "dropped", PER_SECOND) },
    ]);
  }

  replace(root, pageHeader(t("Overview")), summary, charts, details);
  onStatus(signal, draw);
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
