// What surrounds every screen: navigation, search, preferences, and warnings about the cluster.

import { alarmGroups } from "../core/alarms.js";
import { h, patch, replace } from "../core/dom.js";
import { duration } from "../core/format.js";
import { language, t } from "../core/i18n.js";
import { manualURL } from "../core/manual.js";
import { preference, setPreference } from "../core/preferences.js";
import { currentRoute, href } from "../core/router.js";
import { onStatus, status, watchStatus } from "../core/status.js";
import { button, searchInput } from "./form.js";
import { icon } from "./icon.js";
import { openPreferences } from "./preferences.js";
import { messageOf, notice } from "./states.js";

export function brand() {
  return h("a", { class: "brand", href: href("") }, h("img", { src: "icon.svg", alt: "" }), h("span", {}, "Sluice"));
}

/** @param {() => void} restart */
export function languageSwitch(restart) {
  const [code, name] = language === "en" ? ["zh-CN", "中文"] : ["en", "English"];
  return button(
    name,
    () => {
      setPreference("language", code);
      restart();
    },
    { class: "plain", lang: code },
  );
}

/** @param {AbortSignal} signal */
function searchBox(signal) {
  const text = searchInput("q", t("Client id, message id, topic or rule"));
  addEventListener(
    "keydown",
    (event) => {
      const isTyping = event.target instanceof Element && event.target.matches("input, textarea, select, dialog *");
      if (event.key !== "/" || isTyping) return;
      event.preventDefault();
      text.focus();
    },
    { signal },
  );
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    if (text.value.trim()) location.hash = href("search", "", { q: text.value.trim() });
    text.value = "";
  };
  return h("form", { class: "search", role: "search", onsubmit }, icon("search"), text, h("kbd", {}, "/"));
}

/** @param {string} section */
function warnings(section) {
  const { overview, error, updatedAt } = status;
  if (error && overview) {
    return notice("bad", `${messageOf(error)} ${t("Updated {age} ago.", { age: duration(Date.now() - updatedAt) })}`);
  }
  return (
    section !== "" &&
    overview?.cluster.quorum === false &&
    notice("bad", h("a", { href: href("") }, t("Saving is disabled: the cluster has no quorum.")))
  );
}

function alarmMark() {
  const groups = alarmGroups(status.overview?.alarms ?? []);
  const n = groups.length;
  if (!n) return null;
  const [{ tone }] = groups;
  // One fault raises several alarms, so their number is not shown.
  const label = t("{n} alarm|{n} alarms", { n });
  return h("span", { class: `badge ${tone}`, role: "img", "aria-label": label, title: label }, icon(tone));
}

/** @param {() => void} restart renders everything again */
export function createShell(restart) {
  const life = new AbortController();
  /** @type {[string, import("./icon.js").IconName, string][]} */
  const sections = [
    ["", "overview", t("Overview")],
    ["flow", "flow", t("Flow")],
    ["topics", "topics", t("Topics")],
    ["clients", "clients", t("Clients")],
    ["sources", "sources", t("Sources")],
    ["rules", "rules", t("Rules")],
    ["actions", "deliveries", t("Actions")],
    ["messages", "messages", t("Messages")],
    ["access", "access", t("Access")],
    ["system", "system", t("System")],
  ];
  const links = sections.map(([name, symbol, label]) => h("a", { href: href(name) }, icon(symbol), label));
  const alarms = links[0].appendChild(h("span", { class: "count" }));
  const [banner, content, node] = [h("div", { class: "banner" }), h("div"), h("div", { class: "node" })];
  const main = h("main", { tabindex: -1 }, banner, content);
  // In a tab of its own, because leaving the page would discard unsaved changes.
  const manual = h("a", { class: "manual", target: "_blank" }, icon("manual"), h("span", {}, t("Manual")));
  let current = "";
  replace(
    document.body,
    h(
      "div",
      { class: "shell" },
      h("nav", { "aria-label": t("Screens") }, brand(), h("div", { class: "links" }, links), node),
      h(
        "header",
        {},
        searchBox(life.signal),
        preference("utc") && h("span", { class: "badge neutral" }, "UTC"),
        manual,
        languageSwitch(restart),
        button(icon("settings"), () => openPreferences(restart), { class: "plain", "aria-label": t("Preferences") }),
      ),
      main,
    ),
  );
  watchStatus(life.signal);
  onStatus(life.signal, () => {
    const { overview } = status;
    patch(banner, warnings(current));
    patch(alarms, alarmMark());
    patch(node, overview && [h("span", { class: "clip" }, overview.node), h("span", {}, `v${overview.version}`)]);
  });
  return {
    /**
     * @param {string} section
     * @param {HTMLElement} page
     */
    show(section, page) {
      current = section;
      manual.href = manualURL(currentRoute());
      links.forEach((link, index) =>
        link.setAttribute("aria-current", sections[index][0] === section ? "page" : "false"),
      );
      patch(banner, warnings(current));
      replace(content, page);
      scrollTo(0, 0);
    },
    focus: () => main.focus({ preventScroll: true }),
    close: () => life.abort(),
  };
}
