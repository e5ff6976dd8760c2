import { h, replace } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { openDialog } from "../../components/dialog.js";
import { onEdit, searchInput } from "../../components/form.js";

/**
 * The events and functions of rule SQL, with a search.
 * @param {RuleEvent[]} events
 * @param {RuleFunction[]} functions
 */
export function showHelp(events, functions) {
  const entries = [
    ...events.map(({ topic, columns }) => [`FROM "${topic ?? "topic/#"}"`, columns.join(", ")]),
    ...functions.map(({ signature, doc }) => [signature, doc]),
  ];
  const [search, list] = [
    searchInput("help", t("Search functions and events")),
    h("ul", { class: "stack wrap", lang: "en" }),
  ];
  const draw = () =>
    replace(
      list,
      entries
        .filter((entry) => entry.join(" ").toLowerCase().includes(search.value.trim().toLowerCase()))
        .map(([term, text]) => h("li", {}, h("code", {}, term), h("p", { class: "muted" }, text))),
    );
  onEdit(search, draw);
  draw();
  openDialog(t("SQL help"), [search, list], "drawer");
  search.focus();
}
