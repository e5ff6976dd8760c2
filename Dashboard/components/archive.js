// What the screens that read the archive share.

import { post } from "../core/api.js";
import { t } from "../core/i18n.js";
import { saveObstacle, status } from "../core/status.js";
import { button } from "./form.js";
import { emptyState, missingNodes, notice } from "./states.js";

/**
 * Searches the newest rows first. A node ends a page at its time limit, so one search may take several pages.
 * @param {Record<string, unknown>} filter
 * @param {number} limit
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<{ rows: ArchiveRow[], meta: ArchivePage["meta"] }>} all rows so far, after each page
 */
export async function* searchArchive(filter, limit, signal) {
  /** @type {ArchiveRow[]} */
  const rows = [];
  let { cursor } = filter;
  do {
    /** @type {ArchivePage} */
    const page = await post(
      "archive/query",
      { ...filter, order: "newest", limit: limit - rows.length, cursor },
      signal,
    );
    rows.push(...page.data);
    cursor = page.meta.cursor;
    yield { rows, meta: page.meta };
  } while (cursor && rows.length < limit);
}

/** @param {ArchivePage["meta"]} meta */
export function searchWarnings({ missing_nodes: missing, damage, warnings }) {
  return [missingNodes(missing), [...damage, ...warnings].map((text) => notice("warning", text))];
}

export function createArchivePrompt() {
  const create = async () => {
    const definition = { trigger: "#", retention: { max_age: "7d", max_bytes: "10GB" } };
    await post("operations/objects.put", {
      key: { kind: "archive", type: "", name: "flow" },
      definition,
      mode: "create",
    });
    status.refresh();
  };
  const obstacle = saveObstacle();
  return emptyState(
    "messages",
    t("Messages are not archived"),
    t(
      "An archive records every message, connection and drop from its creation. It keeps 7 days, and at most 10 GB on each node.",
    ),
    obstacle || button(t("Create an archive"), create, { class: "primary" }),
  );
}
