"""The dashboard in a browser tab."""

import json
import re
from pathlib import Path
from urllib.parse import quote, urlencode

from playwright.sync_api import BrowserContext, Locator, expect

from support.api import PASSWORD
from support.waiting import wait_for
from translations import CHINESE, translate

LANGUAGES = ("en", "zh-CN")
REPORT_VIOLATIONS = """addEventListener("securitypolicyviolation",
    (event) => console.error(`CSP violation: ${event.violatedDirective} ${event.blockedURI}`))"""

REPORT_MARKUP = """new MutationObserver(
    () => document.querySelector("u, img[src=x]") && console.error("markup became an element")
).observe(document, {childList: true, subtree: true})"""

RECORD_TOASTS = """window.toasts = [];
new MutationObserver((changes) => {
    const added = changes.flatMap((change) => [...change.addedNodes]);
    toasts.push(...added.filter((node) => node.matches?.(".toast")).map((node) => node.textContent));
}).observe(document, {childList: true, subtree: true})"""


class Tab:
    """Finds controls by their English text, in the open dialog if there is one.

    `faults` collects console errors, CSP violations, page errors, elements made of `MARKUP`, and requests to
    anything but `url`.
    """

    def __init__(self, context: BrowserContext, url: str, language: str):
        self.url, self.language = url, language
        self.faults: list[str] = []
        self._allowed_statuses: set[int] = set()
        context.add_init_script(REPORT_VIOLATIONS)
        context.on("request", self._check_request)
        context.add_init_script(REPORT_MARKUP)
        context.add_init_script(RECORD_TOASTS)
        self.page = context.new_page()
        self.page.on("console", self._check_console)
        self.page.on("pageerror", lambda error: self.faults.append(f"page error: {error.stack or error}"))
        self.main = self.page.locator("main")
        self.dialog = self.page.locator("dialog[open]").last
        self.rows = self.main.locator("tbody tr")

    def _check_request(self, request) -> None:
        if not request.url.startswith((self.url, "blob:")):
            self.faults.append(f"foreign request: {request.url}")

    def _check_console(self, message) -> None:
        status = re.match(r"Failed to load resource: .* status of (\d+)", message.text)
        if message.type == "error" and not (status and int(status[1]) in self._allowed_statuses):
            self.faults.append(f"console error: {message.text} ({message.location['url']})")

    def allow_status(self, status: int) -> None:
        """Chromium logs each response with an error status, also one that the test provokes."""
        self._allowed_statuses.add(status)

    def t(self, text: str, **values) -> str:
        return translate(self.language, text, **values)

    def go(self, screen: str, item: str = "", **query: str) -> None:
        """Returns when the screen has loaded its data."""
        self.page.evaluate("document.querySelector('.page')?.remove()")
        fragment = f"#/{screen}{item and '/' + quote(item, safe='')}{'?' + urlencode(query) if query else ''}"
        if self.page.url == self.url + fragment:
            self.page.reload()
        else:
            self.page.goto(self.url + fragment)
        self.wait_until_loaded()

    def wait_until_loaded(self) -> None:
        self.page.locator(".page:has(h1):not(:has(.loading))").wait_for()

    def _scope(self) -> Locator:
        return self.dialog if self.dialog.count() else self.page.locator("body")

    def button(self, text: str) -> Locator:
        return self._scope().get_by_role("button", name=self.t(text), exact=True).first

    def link(self, text: str) -> Locator:
        return self._scope().get_by_role("link", name=self.t(text), exact=True).first

    def field(self, label: str) -> Locator:
        """A generated field is found by its key, which has a label in front."""
        name = self.t(label) if label in CHINESE else label
        labelled = self._scope().get_by_label(name, exact=True).and_(self.page.locator("input, textarea, select"))
        return labelled.or_(self._scope().locator(f"[data-key={json.dumps(label)}]"))

    def row(self, text: str) -> Locator:
        return self.rows.filter(has_text=text)

    def fill(self, values: dict[str, str]) -> None:
        for label, value in values.items():
            self.field(label).fill(value)

    def figure(self, label: str) -> Locator:
        return self.main.locator(".figure", has=self.page.get_by_text(self.t(label), exact=True)).locator("strong")

    def click(self, text: str) -> None:
        self.button(text).click()

    def click_in(self, row: Locator, text: str) -> None:
        """Clicks a row's button that opens a dialog."""
        row.get_by_role("button", name=self.t(text), exact=True).click()
        expect(self.dialog).to_be_visible()

    def open_dialog(self, text: str) -> None:
        dialogs = self.page.locator("dialog[open]")
        count = dialogs.count()
        self.click(text)
        expect(dialogs).to_have_count(count + 1)

    def submit(self, opener: str, values: dict[str, str], verb: str = "Save") -> None:
        """Opens a dialog, fills it in and confirms it."""
        self.open_dialog(opener)
        self.fill(values)
        self.confirm(verb)

    def confirm(self, text: str) -> None:
        """Clicks the dialog's button, and waits until the dialog has closed."""
        dialog = self.page.locator(f"dialog[aria-labelledby={self.dialog.get_attribute('aria-labelledby')}]")
        self.click(text)
        expect(dialog).to_have_count(0)

    def unfold(self, summary: str) -> None:
        self.main.locator("summary", has_text=self.t(summary)).click()

    def shows(self, text: str, **values) -> None:
        expect(self.page.locator("body")).to_contain_text(self.t(text, **values))

    def announces(self, text: str, **values) -> None:
        """Waits for a toast since the last call, even if it has gone again."""
        wanted = self.t(text, **values)
        wait_for(lambda: any(wanted in toast for toast in self.page.evaluate("toasts.splice(0)")), what=wanted)

    def card(self, title: str) -> Locator:
        return self.main.locator(".card", has=self.page.get_by_role("heading", name=self.t(title), exact=True))

    def sign_in(self, username: str = "admin", password: str = PASSWORD) -> None:
        self.field("User name").fill(username)
        self.field("Password").fill(password)
        self.page.keyboard.press("Enter")

    def search(self, text: str) -> None:
        self.field("Client id, message id, topic or rule").fill(text)
        self.page.keyboard.press("Enter")

    def copied(self) -> str:
        self.announces("Copied.")
        return self.page.evaluate("navigator.clipboard.readText()")

    def copy_selection(self, element: Locator) -> str:
        """Selects all of an element, and copies it with the keyboard."""
        element.select_text()
        self.page.keyboard.press("Control+C")
        return self.page.evaluate("navigator.clipboard.readText()")

    def export(self) -> list[dict]:
        with self.page.expect_download() as download:
            self.click("Export as JSONL")
        expect(self.dialog.get_by_role("button", name=self.t("Done"))).to_be_visible()
        self.confirm("Done")
        return [json.loads(line) for line in Path(download.value.path()).read_text().splitlines()]
