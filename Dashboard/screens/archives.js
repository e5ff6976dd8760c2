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
import { isStream, streamCard } from "../components/streams.js";
import { listTable } from "../components/table.js";

/** @param {Definition} definition */
function retention({ retention: limits }) {
  return [limits?.max_age, limits?.max_bytes].filter(Boolean).join(", ") || t("Default");
}

/**
 * @param {() => void} refresh
 * @returns {import("../components/table.js").Column<StoredObject>[]}
 */
function columns(refresh) {
  return [
    [t("Name"), ({ id }) => h("strong", {}, ruleLink(id)), "", ["name", ({ name }) => name]],
    [t("Topics"), ({ definition }) => topicList([definition.trigger ?? definition.topics ?? "#"].flat())],
    [
      t("Deliveries"),
      ({ definition }) => (definition.deliveries ? topicList([definition.deliveries].flat()) : NONE),
      "wide",
    ],
    [t("Stream"), ({ definition }) => (isStream(definition) ? t("Yes") : t("No"))],
    [t("Retention"), ({ definition }) => retention(definition), "wide"],
    [t("Origin"), ({ origin }) => originLabel(origin), "wide", ["origin", ({ origin }) => origin ?? "API"]],
    [
      t("Enabled"),
      ({ kind, type, name, origin, definition }) =>
        enableSwitch({ kind, type, name }, { isEnabled: definition.enable !== false, origin }, refresh),
    ],
  ];
}

/** @param {Page} page */
export function render(page) {
  /** @type {() => void} */
  const refresh = () => list.refresh();
  const list = listTable(page, {
    label: t("Archives"),
    columns: columns(refresh),
    load: (signal) => listObjects(["archive"], signal),
    empty: createArchivePrompt,
  });
  const create =
    session.isAdministrator &&
    h("a", { class: "button primary", href: href("new-archive") }, icon("add"), t("New archive"));
  const header = pageHeader(t("Messages"), { actions: create });
  replace(page.root, header, archiveTabs("archives"), card("", null, list.element), streamCard(page.signal));
}
