// What surrounds every screen: navigation, search, preferences, and warnings about the cluster.

import { post, session } from "../core/api.js";
import { h, patch, replace } from "../core/dom.js";
import { duration } from "../core/format.js";
import { language, t } from "../core/i18n.js";
import { applyTheme, preference, setPreference } from "../core/preferences.js";
import { href } from "../core/router.js";
import { onStatus, status, watchStatus } from "../core/status.js";
import { openDialog } from "./dialog.js";
import { button, choice, searchInput } from "./form.js";
import { icon } from "./icon.js";
import { properties } from "./layout.js";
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

/** @param {() => void} restart */
function openPreferences(restart) {
  const themes = { "": t("System"), light: t("Light"), dark: t("Dark") };
  const zone = preference("utc") ?? "";
  const dialog = openDialog(
    t("Preferences"),
    properties([
      [
        t("Theme"),
        choice(t("Theme"), themes, preference("theme") ?? "", (value) => {
          setPreference("theme", value);
          applyTheme();
        }),
      ],
      [t("Time zone"), choice(t("Time zone"), { "": t("Local"), on: "UTC" }, zone, (on) => setPreference("utc", on))],
      [
        t("User"),
        h(
          "div",
          { class: "row between" },
          session.current?.username,
          button(t("Sign out"), () => post("logout").finally(() => session.set(null))),
        ),
      ],
    ]),
  );
  dialog.signal.addEventListener("abort", () => (preference("utc") ?? "") !== zone && restart());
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

/** @param {() => void} restart renders everything again */
export function createShell(restart) {
  const life = new AbortController();
  /** @type {[string, import("./icon.js").IconName, string][]} */
  const sections = [
    ["", "overview", t("Overview")],
    ["rules", "rules", t("Rules")],
    ["webhooks", "webhooks", t("Webhooks")],
    ["deliveries", "deliveries", t("Deliveries")],
    ["messages", "messages", t("Messages")],
    ["clients", "clients", t("Clients")],
  ];
  const links = sections.map(([name, symbol, label]) => h("a", { href: href(name) }, icon(symbol), label));
  const [banner, content, node] = [h("div", { class: "banner" }), h("div"), h("div", { class: "node" })];
  const main = h("main", { tabindex: -1 }, banner, content);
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
    patch(node, overview && [h("span", { class: "clip" }, overview.node), h("span", {}, `v${overview.version}`)]);
  });
  return {
    /**
     * @param {string} section
     * @param {HTMLElement} page
     */
    show(section, page) {
      current = section;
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
