"""Drives the console in Chromium as a person would, with the mouse or with the keyboard alone."""

from __future__ import annotations

from contextlib import contextmanager

from tests.packaging.pages.conftest import FLAGS
from tests.support.components import require, require_python
from tests.support.waiting import PATIENCE_S, wait_until

TABS_MAX = 120


@contextmanager
def launched():
    path = require("chromium")
    with require_python("playwright.sync_api", "playwright").sync_playwright() as driver:
        browser = driver.chromium.launch(executable_path=path, args=list(FLAGS))
        yield browser
        browser.close()


class Tab:
    """A page with cookies of its own. `faults` collects script errors and violations of the security policy."""

    def __init__(self, browser, url: str, *, keyboard_only: bool = False, **options) -> None:
        self.url, self.keyboard_only = url, keyboard_only
        self.page = browser.new_context(
            **{"viewport": {"width": 1280, "height": 800}, "locale": "en-GB", **options}
        ).new_page()
        self.page.set_default_timeout(PATIENCE_S * 1_000)
        self.faults: list[str] = []
        self.page.on("pageerror", lambda error: self.faults.append(str(error)))
        self.page.on("console", lambda said: "Content Security Policy" in said.text and self.faults.append(said.text))

    def log_in(self, keys, path: str = "/") -> Tab:
        self.go(path)
        self.fill({"Access key": keys.access_key, "Secret key": keys.secret_key})
        with self.page.expect_navigation():
            self.page.keyboard.press("Enter")
        return self

    def go(self, path: str) -> None:
        self.page.goto(self.url + path)

    def find(self, name: str, role: str = "button"):
        return self._scope().get_by_role(role, name=name, exact=True).first

    def press(self, name: str, role: str = "button") -> None:
        """Use a button, link or checkbox, and wait for the requests that this starts."""
        if self.keyboard_only:
            self._tab_to(self.find(name, role))
            self.page.keyboard.press("Enter" if role == "link" else "Space")
        else:
            self.find(name, role).click()
        self.settle()

    def fill(self, values: dict[str, str]) -> None:
        for label, value in values.items():
            field = self._field(label)
            if field.evaluate("field => field.tagName") == "SELECT":
                field.select_option(label=value)
            elif self.keyboard_only:
                self._tab_to(field)
                self.page.keyboard.press("Control+a")
                self.page.keyboard.insert_text(value)
            else:
                field.fill(value)

    def submit(self, opener: str, values: dict[str, str], button: str, outcome: str) -> None:
        """Open a dialog, fill it in, and wait for a text."""
        self.press(opener)
        self.fill(values)
        self.press(button)
        self.see(outcome)

    def refusal(self, values: dict[str, str], button: str, confirmation: str = "") -> str:
        """Fill in a form, submit it, and return its complaint. The fields then get their former values again."""
        fields = {label: self._field(label) for label in values}
        shown = "field => field.selectedOptions?.[0].label ?? field.value"
        former = {label: field.evaluate(shown) for label, field in fields.items()}
        self.fill(values)
        with self.page.expect_response(lambda response: response.request.method == "POST") as answer:
            self.press(button)
            if confirmation:
                self.press(confirmation)
        assert not answer.value.ok, f"{values} was accepted"
        self.see(message := answer.value.text())
        self.fill(dict(reversed(former.items())))
        return message

    def upload(self, paths, button: str = "Upload files") -> None:
        with self.page.expect_file_chooser() as chooser:
            self.press(button)
        chooser.value.set_files(paths)

    def download(self, name: str, role: str) -> bytes:
        with self.page.expect_download() as download:
            self.press(name, role)
        return download.value.path().read_bytes()

    def see(self, text: str) -> None:
        self.page.get_by_text(text).locator("visible=true").first.wait_for()

    def settle(self) -> None:
        self.page.locator(".htmx-request, .busy:visible").first.wait_for(state="detached")

    def names(self) -> list[str]:
        return self.page.locator("a.name").all_text_contents()

    def snippet(self, label: str) -> str:
        return (
            self.page.locator("figure", has=self.page.get_by_label(f"Copy: {label}", exact=True))
            .locator("pre")
            .text_content()
        )

    def preview(self, text: str):
        """Wait for a text in the sandboxed frame, and return that frame."""
        frame = self.page.frame_locator("iframe")
        frame.get_by_text(text).first.wait_for()
        return frame

    def until(self, script: str):
        return wait_until(lambda: self.page.evaluate(script), script)

    def _field(self, label: str):
        return self._scope().get_by_label(label, exact=True).locator("visible=true").first

    def _scope(self):
        return self.page.locator("body, dialog[open]").last

    def _tab_to(self, element) -> None:
        handle = element.element_handle()
        for _ in range(TABS_MAX):
            place = handle.evaluate("it => document.activeElement.compareDocumentPosition(it)")
            if place == 0:
                return
            self.page.keyboard.press("Shift+Tab" if place & 2 else "Tab")  # 2: it precedes the focus
        raise AssertionError(f"the Tab key does not reach {element}")
