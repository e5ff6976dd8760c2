// Earlier versions of the rule set.

import { post } from "../../core/api.js";
import { h, joined } from "../../core/dom.js";
import { time } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { saveObstacle } from "../../core/status.js";
import { confirm, openDialog } from "../../components/dialog.js";
import { button } from "../../components/form.js";
import { displayName } from "../../components/links.js";
import { announce, emptyState } from "../../components/states.js";
import { table } from "../../components/table.js";

/** @param {string[]} ids such as `rule:alerts` */
function names(ids) {
  const shown = ids
    .slice(0, 5)
    .map((id) => displayName(id.replace(/^rule:/, "")))
    .join(", ");
  return ids.length > 5 ? `${shown} +${ids.length - 5}` : shown;
}

/** @param {Generation} generation */
function touched({ added, changed, removed }) {
  return [...added, ...changed, ...removed];
}

/** @param {Generation} generation */
function changes({ added, changed, removed }) {
  return joined(
    [
      added.length > 0 && t("Added {names}", { names: names(added) }),
      changed.length > 0 && t("Changed {names}", { names: names(changed) }),
      removed.length > 0 && t("Removed {names}", { names: names(removed) }),
    ],
    "; ",
  );
}

/**
 * @param {string | null} ruleId shows only the versions that changed this rule
 * @param {() => void} onRollback
 */
export async function showHistory(ruleId, onRollback) {
  /** @type {Generation[]} */
  const all = await post("operations/rules.history");
  const shown = all.filter((entry) => !ruleId || touched(entry).includes(`rule:${ruleId}`));
  const rollBack = (/** @type {Generation} */ { generation }) =>
    confirm({
      title: t("Roll back to version {generation}", { generation }),
      verb: t("Roll back"),
      isDestructive: true,
      content: h(
        "p",
        {},
        t("The whole rule set returns to that version. This undoes the later changes of: {names}.", {
          names: names([...new Set(all.filter((later) => later.generation > generation).flatMap(touched))]),
        }),
      ),
      async action() {
        await post("operations/rules.rollback", { generation });
        dialog.close();
        onRollback();
        announce(t("Rolled back."));
      },
    });
  const content = shown.length
    ? table(t("History"), shown, [
        [t("Version"), (entry) => entry.generation, "number"],
        [t("Time"), (entry) => time(entry.time * 1000).slice(0, -4)],
        [t("By"), (entry) => entry.by, "wide"],
        [t("Changes"), changes, "grow"],
        [
          t("Operations"),
          (entry) =>
            entry === all[0]
              ? h("span", { class: "muted" }, t("Active"))
              : button(t("Roll back"), () => rollBack(entry), { class: "plain", disabled: !!saveObstacle() }),
          "actions",
        ],
      ])
    : emptyState("rules", t("No changes yet"), t("Every saved change is listed here."));
  const dialog = openDialog(t("History"), content, "drawer");
}
