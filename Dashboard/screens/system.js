// The nodes and their listeners, alarms, secrets, the audit log, and who may use the API.

import { session } from "../core/api.js";
import { t } from "../core/i18n.js";
import { tabbedScreen } from "../components/tabbed.js";
import { keyList } from "./system/api-keys.js";
import { alarmLists, auditLog } from "./system/history.js";
import { listenerList } from "./system/listeners.js";
import { nodeDetails } from "./system/nodes.js";
import { secretList } from "./system/secrets.js";
import { accountList } from "./system/users.js";

/** @param {Page} page */
export function render(page) {
  const { isAdministrator } = session;
  tabbedScreen(page, t("System"), {
    listeners: [t("Listeners"), listenerList],
    nodes: [t("Nodes"), nodeDetails],
    alarms: [t("Alarms"), alarmLists],
    secrets: [t("Secrets"), secretList],
    audit: isAdministrator && [t("Audit log"), auditLog],
    keys: isAdministrator && [t("API keys"), keyList],
    users: isAdministrator && [t("Dashboard users"), accountList],
  });
}
