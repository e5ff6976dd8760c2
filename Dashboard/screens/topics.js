// Live topics, retained messages and subscriptions.

import { t } from "../core/i18n.js";
import { tabbedScreen } from "../components/tabbed.js";
import { explorer } from "./topics/explorer.js";
import { retainedList } from "./topics/retained.js";
import { subscriptionList } from "./topics/subscriptions.js";

/** @param {Page} page */
export function render(page) {
  tabbedScreen(page, t("Topics"), {
    explorer: [t("Explorer"), explorer],
    retained: [t("Retained messages"), retainedList],
    subscriptions: [t("Subscriptions"), subscriptionList],
  });
}
