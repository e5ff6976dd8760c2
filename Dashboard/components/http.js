// HTTP requests and responses.

import { apiURL } from "../core/api.js";
import { h } from "../core/dom.js";
import { duration, shellWord } from "../core/format.js";
import { t } from "../core/i18n.js";
import { outcome } from "../core/vocabulary.js";
import { highlightedJSON, preformatted } from "./code.js";
import { badge } from "./states.js";

/** @param {HTTPRequest} request */
export function requestView({ method, url, headers, body, body_encoding: encoding }) {
  return preformatted([
    h("strong", {}, `${method} ${url}`),
    Object.entries(headers).map(([name, value]) => ["\n", h("span", { class: "muted" }, `${name}: `), value]),
    body && ["\n\n", encoding === "base64" ? `(base64) ${body}` : highlightedJSON(body)],
  ]);
}

/** @param {HTTPRequest} request */
export function curlCommand({ method, url, headers, body, body_encoding: encoding }) {
  const isBinary = !!body && encoding === "base64";
  return [
    `${isBinary ? `echo ${shellWord(body)} | base64 -d | ` : ""}curl -g -X ${shellWord(method)} ${shellWord(url)}`,
    ...Object.entries(headers).map(([name, value]) => `-H ${shellWord(`${name}: ${value}`)}`),
    ...(body ? [isBinary ? "--data-binary @-" : `--data-raw ${shellWord(body)}`] : []),
  ].join(" \\\n  ");
}

/**
 * The API call that a form makes.
 * @param {string} method
 * @param {string} path
 * @param {unknown} body
 */
export function apiCommand(method, path, body) {
  const headers = { "content-type": "application/json" };
  const request = { method, url: apiURL(path), headers, body: JSON.stringify(body), body_encoding: "utf8" };
  return curlCommand(request).replace("curl -g", () => 'curl -u "$API_KEY:$API_SECRET"');
}

/**
 * @param {Attempt} attempt
 * @param {boolean} isTest a test request is not retried
 */
export function responseView(
  { status, outcome: code, error, location, response, timings_ms: timings },
  isTest = false,
) {
  const phases = { resolved: "DNS", connected: "TCP", tls: "TLS", first_byte: t("First byte"), total: t("Total") };
  return h(
    "div",
    { class: "stack tight" },
    h(
      "div",
      { class: "row" },
      isTest && code === "retry" ? badge("bad", t("Failed")) : badge(...outcome(code)),
      h("strong", {}, status ? `HTTP ${status}` : t("No response")),
      Object.entries(phases)
        .filter(([phase]) => timings[phase] > 0)
        .map(([phase, label]) => h("small", { class: "muted" }, `${label} ${duration(timings[phase])}`)),
    ),
    !status && error && h("p", {}, error),
    location && h("p", { class: "mono" }, `Location: ${location}`),
    response && preformatted(highlightedJSON(response)),
  );
}
