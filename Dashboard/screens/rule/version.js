// The version of a rule, which decides what its SQL and its templates mean.

import { t } from "../../core/i18n.js";
import { field, select } from "../../components/form.js";

/**
 * @param {Definition} definition edited in place
 * @param {number} latest the highest version that all nodes know
 */
export function versionField(definition, latest) {
  const options = [
    ["2", t("Version 2: SQL")],
    ["1", t("Version 1: EMQX")],
  ].filter(([version]) => Number(version) <= Math.max(latest, definition.version));
  const control = select(options, String(definition.version));
  control.oninput = () => (definition.version = Number(control.value));
  const hint = latest < 2 && t("Version 2 is available when all nodes have been upgraded.");
  return field(t("Rule version"), control, hint);
}
