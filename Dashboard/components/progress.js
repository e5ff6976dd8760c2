import { h, replace } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { openDialog } from "./dialog.js";
import { button } from "./form.js";
import { messageOf, notice } from "./states.js";

/**
 * Shows the progress of long work in a dialog. Cancelling or closing it aborts the work's signal.
 * @param {string} title
 * @param {number | null} total null if it is unknown
 * @param {(report: (done: number) => void, signal: AbortSignal) => Promise<Child>} work returns its result in words
 */
export async function withProgress(title, total, work) {
  const run = new AbortController();
  const bar = h("progress", { max: total ?? 1, "aria-label": title });
  const count = h("span", { class: "muted" });
  const content = h(
    "div",
    { class: "stack", role: "status" },
    bar,
    h(
      "div",
      { class: "row between" },
      count,
      button(t("Cancel"), () => run.abort()),
    ),
  );
  const dialog = openDialog(title, content);
  dialog.signal.addEventListener("abort", () => run.abort());
  const report = (/** @type {number} */ done) => {
    if (total) bar.value = done;
    count.textContent = total ? t("{done} of {total}", { done, total }) : done.toLocaleString();
  };
  report(0);
  const result = await work(report, run.signal).catch((error) =>
    notice(run.signal.aborted ? "neutral" : "bad", run.signal.aborted ? t("Cancelled.") : messageOf(error)),
  );
  const done = button(t("Done"), dialog.close, { class: "primary" });
  replace(content, result, h("div", { class: "row end" }, done));
  done.focus();
}

const MAX_EXPORTED_ROWS = 100000;

/**
 * Saves the pages of a list as JSON Lines.
 * @param {string} fileName
 * @param {(cursor: string | undefined, signal: AbortSignal) => Promise<Listing<unknown>>} loadPage
 * @param {() => Child} [remarks] says what the pages lack
 */
export function exportRows(fileName, loadPage, remarks) {
  return withProgress(t("Export as JSONL"), null, async (report, signal) => {
    const parts = [];
    const missing = new Set();
    let count = 0;
    let cursor;
    do {
      const { data, meta } = /** @type {Listing<unknown>} */ (await loadPage(cursor, signal));
      parts.push(new Blob(data.map((row) => `${JSON.stringify(row)}\n`)));
      for (const node of meta.missing_nodes ?? []) missing.add(node);
      report((count += data.length));
      cursor = meta.cursor;
    } while (cursor && count < MAX_EXPORTED_ROWS);
    const url = URL.createObjectURL(new Blob(parts, { type: "application/jsonl" }));
    h("a", { href: url, download: fileName }).click();
    setTimeout(() => URL.revokeObjectURL(url), 60000);
    const nodes = [...missing].join(", ");
    return [
      notice("good", t("Exported {n} row.|Exported {n} rows.", { n: count })),
      cursor && notice("warning", t("There are more. Narrow the search, or export with the command line.")),
      remarks ? remarks() : nodes && notice("warning", t("{nodes} did not answer, so this is incomplete.", { nodes })),
    ];
  });
}
