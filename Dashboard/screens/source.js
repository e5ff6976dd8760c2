// One source: its state on each node, the rules that read it, and its settings. Without an id, the form that creates one.

import { session } from "../core/api.js";
import { h, joined, replace } from "../core/dom.js";
import { number } from "../core/format.js";
import { total } from "../core/gather.js";
import { t } from "../core/i18n.js";
import { keyOf, loadForms, loadObject } from "../core/objects.js";
import { href } from "../core/router.js";
import { change, enableSwitch, readOnlyNotice } from "../components/changes.js";
import { button } from "../components/form.js";
import { card, figure, padded, pageHeader, properties } from "../components/layout.js";
import { ruleLink } from "../components/links.js";
import { badge, liveRegion, loadingState, missingNodes, notice } from "../components/states.js";
import { table } from "../components/table.js";
import { namedEditor } from "./action/editors.js";
import { connectorRemoval } from "./action/settings.js";
import { cause, isEnabled, loadSources, rateText, sourceStates, stateBadge } from "./source/state.js";

/** @returns {[string, string]} */
const parent = () => [t("Sources"), href("sources")];

/** @param {SourceSummary} source */
async function confirmDelete({ object, rules }) {
  const { type, name } = object;
  if (rules.length)
    throw new Error(t("These rules read it: {rules}. Change or delete them first.", { rules: rules.join(", ") }));
  await change({
    title: t("Delete {name}", { name }),
    verb: t("Delete"),
    isDestructive: true,
    edits: [{ verb: "delete", key: keyOf("source", name, type) }, ...(await connectorRemoval(object))],
    content: h("p", {}, t("It stops on all nodes. History can bring back its settings.")),
    done: () => (location.hash = href("sources")),
  });
}

/**
 * @param {SourceSummary} source
 * @param {() => void} refresh
 */
function controls(source, refresh) {
  const { id, type, name, origin } = source.object;
  const toggle = enableSwitch(keyOf("source", name, type), { isEnabled: isEnabled(source.object), origin }, refresh);
  return [
    h("span", { class: "row" }, toggle, t("Enabled")),
    h("a", { class: "button", href: href("new-rule", "", { topic: `$bridges/${id}` }) }, t("New rule")),
    !origin && button(t("Delete"), () => confirmDelete(source)),
  ];
}

/** @param {SourceSummary} source */
function nodeTable({ nodes }) {
  const state = (/** @type {SourceRecord} */ { status }) =>
    status === "standby" || status === "stopped"
      ? badge("neutral", status === "standby" ? t("Standby") : t("Stopped"))
      : badge(...sourceStates()[status]);
  return table(t("Nodes"), nodes, [
    [t("Node"), ({ node }) => node],
    [t("State"), state],
    [t("Received"), ({ received }) => number(received), "number"],
    [t("Dropped"), ({ dropped }) => number(dropped), "number wide"],
  ]);
}

/**
 * @param {SourceSummary} source
 * @param {string[] | undefined} missing
 * @param {() => void} refresh
 */
function overview(source, missing, refresh) {
  const { object, nodes, rules, state } = source;
  const [tone] = sourceStates()[state];
  const reason = cause(source);
  const facts = properties([
    [t("In a rule"), h("code", {}, `FROM "$bridges/${object.id}"`)],
    [t("Rules"), rules.length ? joined(rules.map(ruleLink), ", ") : t("None")],
  ]);
  return [
    pageHeader(object.name, {
      parent: parent(),
      summary: stateBadge(source),
      actions: session.isAdministrator && controls(source, refresh),
    }),
    missingNodes(missing),
    reason && notice(tone, reason),
    h(
      "div",
      { class: "figures" },
      figure(t("Received"), number(total(nodes, "received")), { note: rateText(source) }),
      figure(t("Dropped"), number(total(nodes, "dropped"))),
      figure(t("Sessions lost"), number(total(nodes, "sessions_lost"))),
    ),
    card("", null, padded(facts), nodes.length > 1 && nodeTable(source)),
  ];
}

/** @param {Page} page */
export async function render({ root, id, signal }) {
  replace(root, loadingState());
  const context = { forms: await loadForms(signal), signal };
  if (!id) {
    const editor = await namedEditor({ kind: "source", type: "mqtt", name: "", id: "", definition: {} }, context);
    const summary = t("A source subscribes at another MQTT broker, and rules read its messages.");
    return replace(root, pageHeader(t("New source"), { parent: parent(), summary }), editor);
  }
  const [type, ...name] = id.split(":");
  const object = await loadObject(keyOf("source", name.join(":"), type), signal);
  const editor = await namedEditor(object, context);
  /** @param {Listing<SourceSummary>} listing */
  const view = ({ data, meta }) => {
    const source = data.find((each) => each.object.id === object.id);
    if (source) return overview(source, meta.missing_nodes, () => top.refresh());
    return [pageHeader(object.name, { parent: parent() }), notice("warning", t("This source has been deleted."))];
  };
  /** @type {ReturnType<typeof liveRegion>} */
  const top = liveRegion(signal, loadSources, view, 2000);
  replace(root, top.element, h("h2", {}, t("Settings")), object.origin && readOnlyNotice(object.origin), editor);
}
