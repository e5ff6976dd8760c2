// Opens and closes the manual's page tree on a narrow screen.

const button = /** @type {HTMLButtonElement} */ (document.querySelector("button.pages"));

/** @param {boolean} isOpen */
function setOpen(isOpen) {
  button.setAttribute("aria-expanded", String(isOpen));
}

button.addEventListener("click", () => setOpen(button.getAttribute("aria-expanded") === "false"));
// A search result on the same page must not be covered.
document.querySelector(".search")?.addEventListener("focusin", () => setOpen(false));
addEventListener("keydown", (event) => event.key === "Escape" && setOpen(false));
