import { replace } from "../core/dom.js";
import { currentRoute, href } from "../core/router.js";
import { pageHeader, tabs } from "./layout.js";

/**
 * A screen whose parts the URL's `tab` selects. The first is the default.
 * @param {Page} page
 * @param {string} title
 * @param {Record<string, false | [label: string, view: (page: Page) => Child]>} parts false for one that the user may not see
 */
export function tabbedScreen(page, title, parts) {
  const offered = Object.entries(parts).flatMap(([name, part]) =>
    part ? [{ name, label: part[0], view: part[1] }] : [],
  );
  const current = offered.find(({ name }) => name === page.query.get("tab")) ?? offered[0];
  const url = (/** @type {string} */ tab) => href(currentRoute().name, "", { tab });
  replace(
    page.root,
    pageHeader(title),
    tabs(offered.map(({ name, label }) => [label, url(name), name === current.name])),
    current.view(page),
  );
}
