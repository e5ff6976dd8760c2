// What a draft of a rule or webhook makes of one event, or of a sequence of them.

import { h } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { highlightedJSON, preformatted } from "./code.js";
import { requestView } from "./http.js";
import { displayName } from "./links.js";
import { badge, nodeMessage, notice } from "./states.js";

/** @param {Preview} preview */
export function whyNoRow({ reason, message }) {
  if (!reason) return null;
  /** @type {Record<string, string>} */
  const reasons = {
    from: t("No row: FROM does not match this input."),
    where: t("No row: the condition filtered it out."),
    incase: t("No row: INCASE filtered out every element."),
    foreach: t("No row: FOREACH found no element."),
    state: t("No row: the rule needs further messages."),
    refused: t("The broker refuses the message before any rule sees it."),
    error: t("The statement fails on this input."),
  };
  return notice(
    reason === "error" || reason === "refused" ? "bad" : "neutral",
    h("strong", {}, reasons[reason]),
    h("p", {}, nodeMessage(/^\w+(?=:)/.exec(message ?? "")?.[0], message)),
  );
}

/**
 * Why the input or an action has no result, or a wrong one. The form shows the problems of the definition, beside their fields.
 * @param {Preview} preview
 */
export function previewProblems({ problems, unrendered, warnings }) {
  const ofInput = problems.flatMap((problem) => /^context: (.*)/s.exec(problem)?.[1] ?? []);
  return [
    [...new Set(ofInput)].map((problem) =>
      notice("bad", h("strong", {}, t("The input is not valid.")), h("p", { lang: "en" }, problem)),
    ),
    ofInput.length < problems.length
      ? notice("neutral", t("The preview leaves out settings that are incomplete or invalid."))
      : unrendered.map(({ action, reason }) => notice("bad", `${displayName(action)}: ${reason}`)),
    warnings.map(({ action, code, message }) =>
      notice("warning", nodeMessage(code, action ? `${displayName(action)}: ${message}` : message)),
    ),
  ];
}

/**
 * @param {Child} title
 * @param {Child} content
 */
function part(title, content) {
  return h("div", { class: "stack tight" }, h("h3", {}, title), content);
}

/** @param {Preview} preview */
export function previewView(preview) {
  const { diagnostics, rows, requests, published, lines } = preview;
  const hasEffects = requests.length + published.length + lines.length > 0;
  const hasTimes = preview.row_times.some((time) => time > 0);
  return [
    diagnostics.some(({ severity }) => severity === "error") &&
      notice("neutral", t("Fix the errors in the SQL first.")),
    whyNoRow(preview),
    rows.length > 0 &&
      part(
        badge("good", t("{n} row|{n} rows", { n: rows.length })),
        rows.map((row, index) => [
          hasTimes &&
            h("small", { class: "muted" }, t("After {seconds} s", { seconds: preview.row_times[index] / 1000 })),
          preformatted(highlightedJSON(row)),
        ]),
      ),
    previewProblems(preview),
    /(?:\b|\\n)undefined\b/.test(JSON.stringify([requests, published, lines])) &&
      notice("warning", t("The output contains “undefined”, which a placeholder gives if the row lacks its column.")),
    requests.map((request) => part(t("Request"), requestView(request))),
    published.map(({ topic, qos, payload, format }) =>
      part(
        t("Republish"),
        preformatted([h("strong", {}, topic), `  QoS ${qos}${format ? `  ${format}` : ""}\n\n`, highlightedJSON(payload)]),
      ),
    ),
    lines.map(({ path, text }) => part(t("File"), preformatted([h("strong", {}, path), `\n\n${text}`]))),
    hasEffects && h("small", { class: "muted" }, t("This is a preview. Nothing is sent.")),
  ];
}
