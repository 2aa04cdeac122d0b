"""A headless browser: Debian's Chromium, driven by Playwright."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.components import require, require_python
from tests.support.waiting import PATIENCE_S

FLAGS = (
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)


@pytest.fixture(scope="session")
def browser(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    """A browser with its own profile. Open pages with `new_page()`, and close them afterwards."""
    chromium = require("chromium")
    playwright = require_python("playwright.sync_api", "playwright")
    profile: Path = tmp_path_factory.mktemp("chromium")
    with playwright.sync_playwright() as driver:
        context = driver.chromium.launch_persistent_context(
            str(profile), executable_path=chromium, headless=True, args=list(FLAGS)
        )
        context.set_default_timeout(PATIENCE_S * 1_000)
        yield context
        context.close()
