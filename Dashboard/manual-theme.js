// Gives a page of the manual the dashboard's theme. It is no module, so that it runs before the page is painted.

{
  const script = /** @type {HTMLScriptElement} */ (document.currentScript);
  const chosen = localStorage.getItem(`sluice:${new URL(".", script.src).pathname}:theme`);
  const system = matchMedia("(prefers-color-scheme: dark)");
  const apply = () => (document.documentElement.dataset.theme = chosen ?? (system.matches ? "dark" : "light"));
  system.addEventListener("change", apply);
  apply();
}
