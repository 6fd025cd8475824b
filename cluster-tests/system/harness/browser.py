"""Chromium on the pages for administrators. The variable SCREENSHOTS names a folder for a picture of each page at each width."""

import contextlib
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

from playwright.sync_api import Locator, Page, sync_playwright

from harness.forms import PORT
from harness.host import PATIENCE, equal

WIDTHS = (390, 740, 1400)
# Returns the pixels beside the screen, and the figures that are broken across lines.
MEASURE = r"""() => {
  const broken = [], texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  for (let text = texts.nextNode(); text; text = texts.nextNode()) {
    if (!text.parentElement.closest("td")) continue;
    for (const figure of text.data.matchAll(/[\d.:]+ (%|ms|\w*B)|\d+\.[\d.:]+/g)) {
      const range = document.createRange();
      range.setStart(text, figure.index);
      range.setEnd(text, figure.index + figure[0].length);
      if (range.getClientRects().length > 1) broken.push(figure[0]);
    }
  }
  return [document.documentElement.scrollWidth - innerWidth, broken];
}"""


class Browser:
    """Each method that loads a page returns its text."""

    def __init__(self, page: Page, host: str) -> None:
        self.page = page
        self.site = f"https://{host}:{PORT}"

    def text(self) -> str:
        return self.page.inner_text("main")

    def visit(self, path: str) -> str:
        self.page.goto(self.site + path)
        return self.text()

    def log_on(self, user: str, password: str = "secret") -> str:
        self.visit("/logon")
        return self.submit("Log on", user=user, password=password)

    def click(self, target: Locator) -> str:
        with self.page.expect_navigation():
            target.click()
        return self.text()

    def follow(self, *links: str) -> str:
        for link in links:
            self.click(self.page.get_by_role("link", name=link, exact=True).first)
        return self.text()

    def submit(self, button: str, **fields: str) -> str:
        """Fills the visible fields of the button's form, and sends it."""
        target = self.page.get_by_role("button", name=button, exact=True)
        form = self.page.locator("form").filter(has=target)
        for name, value in fields.items():
            form.locator(f'input[name="{name}"], input[name="key.{name}"]').locator("visible=true").fill(value)
        return self.click(target)

    def press(self, button: str, row: str) -> str:
        return self.click(self.page.locator("tr", has_text=row).get_by_role("button", name=button, exact=True).first)

    def unfold(self, title: str) -> None:
        self.page.locator("details:not([open]) > summary", has_text=title).click()

    def add(self, kind: str, **fields: str) -> str:
        self.follow(f"{kind.title()}s")
        self.unfold(f"Add a {kind}")
        return self.submit("Add", **fields)

    def confirm(self, label: str, row: str = "") -> str:
        """Presses a button that asks first."""
        (self.page.locator("tr", has_text=row) if row else self.page).get_by_text(label, exact=True).click()
        return self.submit("Confirm")

    def column(self, title: str) -> list[str]:
        return self.page.locator(f'td[data-name="{title}"]').all_inner_texts()

    def look(self, name: str) -> None:
        """The page fits each screen, and users' markup has not become a picture."""
        for width in WIDTHS:
            self.page.set_viewport_size({"width": width, "height": 700})
            if pictures := os.environ.get("SCREENSHOTS"):
                self.page.screenshot(path=Path(pictures, f"{name}-{width}.png"), full_page=True)
            equal((name, width, self.page.evaluate(MEASURE), self.page.locator("img").count()), (name, width, [0, []], 0))


@contextlib.contextmanager
def browsing(host: str) -> Iterator[Browser]:
    """The browser runs none of the pages' scripts."""
    with sync_playwright() as driver:
        chromium = driver.chromium.launch(executable_path=shutil.which("chromium"), args=["--no-proxy-server", "--disable-gpu"])
        context = chromium.new_context(ignore_https_errors=True, java_script_enabled=False)
        context.set_default_timeout(PATIENCE * 1000)
        yield Browser(context.new_page(), host)
