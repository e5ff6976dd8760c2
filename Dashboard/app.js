// Starts the dashboard, and shows the screen that the URL's fragment names.

import { session } from "./core/api.js";
import { h } from "./core/dom.js";
import { loadLanguage, t } from "./core/i18n.js";
import { loadManualIndex } from "./core/manual.js";
import { applyTheme } from "./core/preferences.js";
import { currentRoute } from "./core/router.js";
import { errorState } from "./components/states.js";
import { createShell } from "./components/shell.js";

/**
 * By the first segment of the path: the navigation entry, the module, and the module for a path with an id.
 * @type {Map<string, [string, string, string?]>}
 */
const SCREENS = new Map([
  ["", ["", "overview"]],
  ["flow", ["flow", "flow"]],
  ["topics", ["topics", "topics"]],
  ["clients", ["clients", "clients", "client"]],
  ["rules", ["rules", "rules", "rule"]],
  ["new-rule", ["rules", "rule"]],
  ["actions", ["actions", "actions", "action"]],
  ["webhooks", ["actions", "actions", "action"]],
  ["deliveries", ["actions", "actions", "action"]],
  ["new-webhook", ["actions", "new-action"]],
  ["new-action", ["actions", "new-action"]],
  ["sources", ["sources", "sources", "source"]],
  ["new-source", ["sources", "source"]],
  ["messages", ["messages", "messages", "message"]],
  ["archives", ["messages", "archives"]],
  ["new-archive", ["messages", "new-action"]],
  ["access", ["access", "access"]],
  ["system", ["system", "system"]],
  ["search", ["search", "search"]],
]);

/** @type {ReturnType<typeof createShell> | null} */
let shell = null;
let visit = new AbortController();

async function show() {
  visit.abort();
  visit = new AbortController();
  const { signal } = visit;
  const { name, id, query } = currentRoute();
  const [section, list, detail] = SCREENS.get(name) ?? ["", "overview"];
  const root = h("div", { class: "page" });
  const isSignedIn = session.current !== null;
  const isNavigation = shell !== null;
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  if (isSignedIn) {
    shell ??= createShell(restart);
    shell.show(section, root);
  } else {
    closeShell();
    document.body.replaceChildren(h("main", { class: "sign-in" }, root));
  }
  try {
    const screen = await import(`./screens/${isSignedIn ? (id && detail) || list : "sign-in"}.js`);
    if (signal.aborted) return;
    if (isNavigation) shell?.focus();
    await screen.render({ root, id, query, signal });
  } catch (error) {
    if (!signal.aborted) root.replaceChildren(h("h1", {}, t("This page cannot be shown")), errorState(error, show));
  }
}

function closeShell() {
  shell?.close();
  shell = null;
}

/** Renders everything again, after a sign-in or a changed preference. */
async function restart() {
  applyTheme();
  await Promise.all([loadLanguage(), loadManualIndex()]);
  closeShell();
  await show();
}

addEventListener("hashchange", show);
session.onChange(() => {
  // The polls end at once, since their login is gone.
  visit.abort();
  closeShell();
  restart();
});
restart();
