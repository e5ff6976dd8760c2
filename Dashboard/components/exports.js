// A draft as a rule file and as an API call. Neither shows a secret.

import { h, patch } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { debounced } from "../core/tasks.js";
import { checkEdits } from "./changes.js";
import { codeBlock } from "./code.js";
import { fold } from "./layout.js";
import { messageOf, notice } from "./states.js";

/**
 * @param {() => Edit} edit what saving would do
 * @param {((masked: Definition) => string) | false} command the call that does the same; false for a read-only object
 * @param {AbortSignal} signal
 */
export function exportsFold(edit, command, signal) {
  const [file, call] = [h("div"), h("div", { class: "stack tight" })];
  const element = fold(t("YAML and curl"), file, call);
  const showCall = debounced(
    signal,
    async (run) => {
      if (!command || !element.open) return;
      const [masked] = (await checkEdits([edit()], run)).definitions;
      const hasNewSecret = JSON.stringify(withChangedSecrets(masked, edit().definition)) !== JSON.stringify(masked);
      const note = hasNewSecret && h("small", { class: "muted" }, t("Put the secrets in place of their masks."));
      patch(call, codeBlock(command(masked)), note);
    },
    (error) => patch(call, notice("bad", messageOf(error))),
  );
  element.ontoggle = showCall;
  element.hidden = true;
  return {
    element,
    /** @param {string} yaml */
    update(yaml) {
      element.hidden = false;
      patch(file, codeBlock(yaml));
      showCall();
    },
  };
}

/**
 * Masks look alike, so a review marks those behind which the user has entered something.
 * @param {any} masked
 * @param {any} written
 * @returns {any}
 */
export function withChangedSecrets(masked, written) {
  if (Array.isArray(masked)) return masked.map((item, index) => withChangedSecrets(item, written?.[index]));
  if (masked && typeof masked === "object")
    return Object.fromEntries(
      Object.entries(masked).map(([key, value]) => [key, withChangedSecrets(value, written?.[key])]),
    );
  return masked === written || !String(masked).includes("******") ? masked : t("{mask} (new)", { mask: masked });
}
