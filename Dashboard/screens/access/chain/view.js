// The authenticators or the authorizers, in the order in which they are asked.

import { session } from "../../../core/api.js";
import { h } from "../../../core/dom.js";
import { NONE, number } from "../../../core/format.js";
import { operateOn, total } from "../../../core/gather.js";
import { t } from "../../../core/i18n.js";
import { saveObstacle } from "../../../core/status.js";
import { highlightedJSON, preformatted } from "../../../components/code.js";
import { openDialog } from "../../../components/dialog.js";
import { button, toggleSwitch } from "../../../components/form.js";
import { healthStates } from "../../../components/health.js";
import { card, padded } from "../../../components/layout.js";
import { originLabel } from "../../../components/links.js";
import { badge, emptyState, missingNodes, notice } from "../../../components/states.js";
import { table } from "../../../components/table.js";
import { confirmDelete, confirmMoveUp, confirmToggle } from "./changes.js";
import { editEntry } from "./editor.js";
import { stateOf } from "./model.js";
import { entryTitle } from "./types.js";

/** @typedef {ChainEntry["reports"]} Reports */

/**
 * @template Row
 * @param {(row: Row) => Reports} reportsOf
 * @returns {import("../../../components/table.js").Column<Row>[]}
 */
function counterColumns(reportsOf, classes = "number") {
  const count = (/** @type {"allowed" | "denied" | "unmatched"} */ key) => (/** @type {Row} */ row) =>
    number(total(reportsOf(row), key));
  return [
    [t("Allowed"), count("allowed"), classes],
    [t("Denied"), count("denied"), classes],
    [t("Passed on"), count("unmatched"), classes],
  ];
}

/** @param {Reports} reports */
function rate(reports) {
  const sum = total(reports.map(({ rates }) => rates), "current");
  return sum === undefined ? NONE : `${number(sum)}/s`;
}

/**
 * Each cause once, with the nodes that have it.
 * @param {ChainEntry} entry
 */
function causes({ reports }) {
  const causeOf = (/** @type {Decider} */ report) => report.problem ?? report.row_problem;
  return [...new Set(reports.map(causeOf))].filter(Boolean).map((cause) => {
    const nodes = reports.filter((report) => causeOf(report) === cause).map(({ node }) => node);
    return h("small", { class: "below wrap", lang: "en" }, reports.length > 1 && `${nodes.join(", ")}: `, cause);
  });
}

/**
 * @param {ChainEntry} entry
 * @param {Chain} chain
 */
async function showDetails(entry, { listener, nodes }) {
  const { id, definition, reports, isFromFile } = entry;
  const key = `listeners.${listener?.replace(":", ".")}.authentication`;
  const settings = definition
    ? highlightedJSON(JSON.stringify({ ...definition, id: undefined, origin: undefined }))
    : (await operateOn(nodes[0], "conf.show", { key })).yaml;
  openDialog(entryTitle(id), [
    isFromFile &&
      notice("neutral", t("It is defined in sluice.yaml, so it is read-only. Change it there, and restart the node.")),
    reports.length > 0 && [
      table(
        t("Nodes"),
        reports,
        [[t("Node"), ({ node }) => node], ...counterColumns((/** @type {Reports[0]} */ report) => [report])],
      ),
      h(
        "div",
        {},
        causes(entry),
        h("small", { class: "below muted" }, t("Counted since the node started or the settings changed.")),
      ),
    ],
    preformatted(settings),
  ]);
}

/**
 * @param {Chains} chains
 * @param {Chain} chain
 * @param {() => void} refresh
 */
function chainTable({ kind, missing }, chain, refresh) {
  const { entries } = chain;
  const name = (/** @type {ChainEntry} */ entry) => [
    h("span", { class: "muted" }, `${entries.indexOf(entry) + 1}. `),
    button(entryTitle(entry.id), () => showDetails(entry, chain), { class: "link" }),
    entry.isFromFile && h("small", { class: "below" }, originLabel("sluice.yaml")),
  ];
  const state = (/** @type {ChainEntry} */ entry) =>
    [badge(...healthStates()[stateOf(entry, chain, missing)]), causes(entry)];
  const toggle = (/** @type {ChainEntry} */ entry) =>
    toggleSwitch(
      t("Enable {name}", { name: entryTitle(entry.id) }),
      entry.isEnabled,
      () => confirmToggle(kind, entry, refresh),
      entry.isFromFile ? t("Defined in {origin}", { origin: "sluice.yaml" }) : saveObstacle(),
    );
  const controls = (/** @type {ChainEntry} */ entry) => {
    const previous = entries[entries.indexOf(entry) - 1];
    const canMove = previous && !(entry.isFromFile && previous.isFromFile);
    return [
      canMove && button(t("Move up"), () => confirmMoveUp(kind, entry, previous, refresh), { class: "plain" }),
      entry.isFromFile
        ? h("small", { class: "muted" }, t("Read-only"))
        : [
            button(t("Edit"), () => editEntry(kind, entry.id, [], refresh), { class: "plain" }),
            button(t("Delete"), () => confirmDelete(kind, entry, refresh), { class: "plain" }),
          ],
    ];
  };
  const shown = table(kind === "authentication" ? t("Authenticators") : t("Authorizers"), entries, [
    [t("Type"), name],
    [t("State"), state, "grow"],
    ...counterColumns((/** @type {ChainEntry} */ { reports }) => reports, "number wide"),
    [t("Rate"), ({ reports }) => rate(reports), "number wide"],
    [t("Enabled"), toggle],
    [t("Operations"), (entry) => session.isAdministrator && controls(entry), "actions"],
  ]);
  shown.classList.add("chain");
  return shown;
}

/**
 * The nodes' chain, followed by those that listeners have of their own.
 * @param {Chains} chains
 * @param {Child} explanation
 * @param {() => void} refresh
 */
export function chainCards(chains, explanation, refresh) {
  const { kind, shared, ofListeners, missing } = chains;
  const isLogin = kind === "authentication";
  const taken = shared.flatMap(({ entries }) => entries.map(({ id }) => id));
  const addition = isLogin ? t("Add an authenticator") : t("Add an authorizer");
  const add = button(addition, () => editEntry(kind, null, taken, refresh), { class: "primary" });
  const empty = () =>
    isLogin
      ? emptyState(
        "access",
        t("No authenticators"),
        t("An authenticator checks a client's password, token or certificate."),
      )
      : emptyState("access", t("No authorizers"), t("An authorizer decides where a client may publish and subscribe."));
  const nodesOf = (/** @type {Chain} */ { nodes }) => h("h3", { class: "padded" }, nodes.join(", "));
  const differ = notice(
    "warning",
    t("The nodes differ, so a client's result depends on its node. Compare their sluice.yaml."),
  );
  return [
    card(
      isLogin ? t("Authenticators") : t("Authorizers"),
      session.isAdministrator && add,
      padded(explanation, missingNodes(missing), shared.length > 1 && differ),
      shared.map(
        (chain) => [
          shared.length > 1 && nodesOf(chain),
          chain.entries.length ? chainTable(chains, chain, refresh) : empty(),
        ],
      ),
    ),
    ofListeners.map((chain) =>
      card(
        t("Authenticators of {listener}", { listener: chain.listener ?? "" }),
        null,
        padded(
          h(
            "p",
            { class: "muted" },
            t("This listener asks only these."),
            " ",
            t("On {nodes}.", { nodes: chain.nodes.join(", ") }),
          ),
        ),
        chainTable(chains, chain, refresh),
      ),
    ),
  ];
}
