// The version of a rule, which decides what its SQL and its templates mean.

import { t } from "../../core/i18n.js";
import { field, select } from "../../components/form.js";

/**
 * @param {Definition} definition edited in place
 */
export function versionField(definition) {
  const options = [
    ["2", t("Version 2: SQL")],
    ["1", t("Version 1: EMQX")],
  ];
  const control = select(options, String(definition.version));
  control.oninput = () => (definition.version = Number(control.value));
  return field(t("Rule version"), control);
}
