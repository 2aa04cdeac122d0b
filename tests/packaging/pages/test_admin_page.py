"""Browser test for /docs/admin: the page shows the administration API, and can call it with the token."""

from __future__ import annotations

from typing import Any

from tests.api.admin.api import operations
from tests.conftest import StartServer
from tests.support.ports import free_port

TOKEN = "token-of-the-page-0123456789"


def test_page_lists_all_operations_and_calls_the_api_with_the_token(browser: Any, start_server: StartServer) -> None:
    port = free_port()
    start_server("--server.admin_bind", f"127.0.0.1:{port}", "--auth.admin_token", TOKEN)
    page = browser.new_page()
    complaints: list[str] = []
    page.on("pageerror", lambda error: complaints.append(str(error)))
    page.on("console", lambda message: complaints.append(message.text))
    page.goto(f"http://127.0.0.1:{port}/")
    page.wait_for_selector(".opblock-tag")
    assert page.url.endswith("/docs/admin")
    for tag in page.locator(".opblock-tag").all():
        tag.click()
    page.wait_for_function(f"document.querySelectorAll('.opblock').length == {len(operations())}")
    page.locator("button.authorize").first.click()
    page.locator(".auth-container input").first.fill(TOKEN)
    page.locator(".auth-btn-wrapper button.authorize").first.click()
    page.locator(".btn-done").first.click()
    page.locator("#operations-Users-ListUsers .opblock-summary-control").click()
    page.locator("#operations-Users-ListUsers .try-out__btn").click()
    page.locator("#operations-Users-ListUsers button.execute").click()
    answer = page.locator("#operations-Users-ListUsers .live-responses-table .response-col_description")
    answer.get_by_text("configuration").first.wait_for()
    assert complaints == []
    page.locator("nav a").click()
    page.wait_for_url("**/docs")
    page.close()
