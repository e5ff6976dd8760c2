// Live topics, retained and delayed messages, subscriptions, payload formats and transformations.

import { t } from "../core/i18n.js";
import { tabbedScreen } from "../components/tabbed.js";
import { delayedList } from "./topics/delayed.js";
import { explorer } from "./topics/explorer.js";
import { payloadList } from "./topics/payloads.js";
import { retainedList } from "./topics/retained.js";
import { subscriptionList } from "./topics/subscriptions.js";
import { transformationList } from "./topics/transformations.js";

/** @param {Page} page */
export function render(page) {
  tabbedScreen(page, t("Topics"), {
    explorer: [t("Explorer"), explorer],
    retained: [t("Retained messages"), retainedList],
    delayed: [t("Delayed messages"), delayedList],
    subscriptions: [t("Subscriptions"), subscriptionList],
    payloads: [t("Payloads"), payloadList],
    transformations: [t("Transformations"), transformationList],
  });
}
