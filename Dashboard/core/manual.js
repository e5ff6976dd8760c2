// Which page of the embedded manual explains which screen.

import { language } from "./i18n.js";

/**
 * By `screen?tab`, by `screen/` for the page of one object, or by `screen`.
 * @type {Map<string, string>}
 */
const PAGES = new Map([
  ["", "guide/monitoring"],
  ["flow", "guide/concepts"],
  ["topics", "guide/mqtt-features"],
  ["topics?delayed", "guide/mqtt-features#delayed-messages"],
  ["topics?payloads", "guide/typed-topics"],
  ["topics?transformations", "guide/transformations"],
  ["clients", "guide/troubleshooting"],
  ["rules", "guide/first-rule"],
  ["rules/", "reference/rule-sql"],
  ["new-rule", "guide/first-rule"],
  ["sources", "guide/mqtt-bridge"],
  ["new-source", "guide/mqtt-bridge"],
  ["actions", "reference/sinks"],
  ["new-action", "reference/sinks"],
  ["webhooks", "guide/webhooks"],
  ["deliveries", "guide/webhooks"],
  ["new-webhook", "guide/webhooks"],
  ["messages", "guide/archive"],
  ["archives", "reference/archive"],
  ["new-archive", "reference/archive"],
  ["access", "guide/security"],
  ["access?authenticators", "guide/security#authenticators"],
  ["access?authorizers", "guide/security#access-lists"],
  ["access?rules", "guide/security#access-lists"],
  ["access?refusals", "guide/listeners#refusals"],
  ["system", "guide/listeners"],
  ["system?nodes", "reference/config"],
  ["system?alarms", "guide/alarms"],
  ["system?secrets", "guide/security#secrets"],
  ["system?audit", "guide/security#audit-log"],
  ["system?keys", "guide/api"],
  ["system?users", "guide/dashboard"],
  ["search", "guide/dashboard"],
]);

/** @type {string[]} */
let files = [];

export async function loadManualIndex() {
  // The build generates it.
  files = (await import(new URL("manual/pages.js", document.baseURI).href)).default;
}

/**
 * The page for a screen, in the user's language if it is translated.
 * @param {{ name: string, id: string, query: URLSearchParams }} route
 */
export function manualURL({ name, id, query }) {
  const page = PAGES.get(id ? `${name}/` : `${name}?${query.get("tab")}`) ?? PAGES.get(name);
  const [path, heading] = (page ? `docs/${page}` : "index").split("#");
  // A translation has other headings.
  if (files.includes(`${path}.${language}.html`)) return `manual/${path}.${language}.html`;
  return `manual/${path}.html${heading ? `#${heading}` : ""}`;
}
