// The state of the sources in the whole cluster. One node subscribes for all, and the others are on standby.

import { NONE, number } from "../../core/format.js";
import { gather, silentNodes } from "../../core/gather.js";
import { t } from "../../core/i18n.js";
import { listObjects } from "../../core/objects.js";
import { errorText } from "../../components/node-texts.js";
import { badge } from "../../components/states.js";

/** @returns {Record<SourceSummary["state"], [Tone, string]>} the worst first */
export function sourceStates() {
  return {
    disconnected: ["bad", t("Disconnected")],
    connecting: ["warning", t("Connecting")],
    unknown: ["neutral", t("Unknown")],
    connected: ["good", t("Connected")],
    unread: ["neutral", t("Not read")],
    disabled: ["neutral", t("Disabled")],
  };
}

/** @param {StoredObject} [object] */
export function isEnabled(object) {
  return String(object?.definition.enable) !== "false";
}

/**
 * @param {StoredObject} object
 * @param {StoredObject | undefined} connector
 * @param {Gathered<SourceRecord[]>} gathered
 * @returns {SourceSummary}
 */
function summary(object, connector, { answers, failures }) {
  const nodes = answers.flatMap(({ node, value }) =>
    value.filter(({ id }) => id === object.id).map((record) => ({ ...record, node })),
  );
  const rules = [...new Set(nodes.flatMap((record) => record.rules))].sort();
  const source = { object, connector, nodes, rules };
  for (const state of /** @type {const} */ (["disconnected", "connecting", "connected"])) {
    const subscriber = nodes.find(({ status }) => status === state);
    if (subscriber && !rules.length && state !== "disconnected") return { ...source, state: "unread" };
    if (subscriber) return { ...source, state, subscriber };
  }
  if (nodes.length && nodes.every(({ status }) => status === "stopped"))
    return { ...source, state: isEnabled(object) && isEnabled(connector) && !rules.length ? "unread" : "disabled" };
  return { ...source, state: failures.length ? "unknown" : "connecting" };
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<Listing<SourceSummary>>}
 */
export async function loadSources(signal) {
  const [objects, gathered] = await Promise.all([
    listObjects(["source", "connector"], signal),
    gather("sources.list", {}, signal),
  ]);
  const connectorOf = (/** @type {StoredObject} */ { type, definition }) =>
    objects.find(({ kind, id }) => kind === "connector" && id === `${type}:${definition.connector}`);
  return {
    data: objects.filter(({ kind }) => kind === "source").map((each) => summary(each, connectorOf(each), gathered)),
    meta: { hasnext: false, missing_nodes: silentNodes(gathered) },
  };
}

/** @param {SourceSummary} source */
export function stateBadge({ state }) {
  return badge(...sourceStates()[state]);
}

/**
 * Why it receives nothing; empty while it is connected.
 * @param {SourceSummary} source
 */
export function causeText({ state, subscriber, object, connector }) {
  if (state === "unread") return t("No enabled rule reads it, so it does not subscribe.");
  if (state === "unknown") return t("The node that subscribes may be one that did not answer.");
  if (state === "disabled") return isEnabled(object) && !isEnabled(connector) ? t("Its connector is disabled.") : "";
  if (state === "connected") return "";
  return subscriber ? (subscriber.status_reason ?? "") : t("No node has taken it over yet.");
}

/**
 * The same for a page.
 * @param {SourceSummary} source
 */
export function cause(source) {
  const text = causeText(source);
  if (!text || !source.subscriber) return text;
  return [t("It cannot connect or subscribe, and keeps trying."), " ", errorText(text)];
}

/**
 * Messages per second; undefined if that is unknown.
 * @param {SourceSummary} source
 */
export function rateOf({ state, subscriber }) {
  return subscriber ? subscriber.rate : state === "unknown" ? undefined : 0;
}

/** @param {SourceSummary} source */
export function rateText(source) {
  return rateOf(source) === undefined ? NONE : `${number(rateOf(source))}/s`;
}
