// The list of archives. Each has the page of an action.

import { session } from "../core/api.js";
import { h, replace } from "../core/dom.js";
import { NONE } from "../core/format.js";
import { t } from "../core/i18n.js";
import { listObjects } from "../core/objects.js";
import { href } from "../core/router.js";
import { archiveTabs, createArchivePrompt } from "../components/archive.js";
import { enableSwitch } from "../components/changes.js";
import { icon } from "../components/icon.js";
import { card, pageHeader } from "../components/layout.js";
import { originLabel, ruleLink, topicList } from "../components/links.js";
import { liveRegion } from "../components/states.js";
import { table } from "../components/table.js";

/** @param {Definition} definition */
function retention({ retention: limits }) {
  return [limits?.max_age, limits?.max_bytes].filter(Boolean).join(", ") || t("Default");
}

/**
 * @param {StoredObject[]} archives
 * @param {() => void} refresh
 */
function archiveTable(archives, refresh) {
  return table(t("Archives"), archives, [
    [t("Name"), ({ id }) => h("strong", {}, ruleLink(id))],
    [t("Topics"), ({ definition }) => topicList([definition.trigger ?? definition.topics ?? "#"].flat())],
    [
      t("Deliveries"),
      ({ definition }) => (definition.deliveries ? topicList([definition.deliveries].flat()) : NONE),
      "wide",
    ],
    [t("Retention"), ({ definition }) => retention(definition), "wide"],
    [t("Origin"), ({ origin }) => originLabel(origin), "wide"],
    [
      t("Enabled"),
      ({ kind, type, name, origin, definition }) =>
        enableSwitch({ kind, type, name }, { isEnabled: definition.enable !== false, origin }, refresh),
    ],
  ]);
}

/** @param {Page} page */
export function render({ root, signal }) {
  const list = liveRegion(
    signal,
    (run) => listObjects(["archive"], run),
    (archives) => (archives.length ? archiveTable(archives, refresh) : createArchivePrompt()),
  );
  const refresh = () => list.refresh();
  const create =
    session.isAdministrator &&
    h("a", { class: "button primary", href: href("new-archive") }, icon("add"), t("New archive"));
  replace(root, pageHeader(t("Messages"), { actions: create }), archiveTabs("archives"), card("", null, list.element));
}
