"""Browser test for website hosting: index pages, styles, scripts, links, redirects and the error page."""

from __future__ import annotations

from typing import Any

from tests.conftest import StartServer
from tests.support.ports import free_port

SITE = {
    "index.html": (
        "text/html",
        "<!DOCTYPE html><title>Shop</title><link rel=icon href=data:,><link rel=stylesheet href=assets/site.css>"
        "<h1>Shop</h1><a id=docs href=docs>Docs</a><a id=old href=old/docs/>Old</a><a id=lost href=lost.html>Lost</a>"
        "<script src=assets/site.js></script>",
    ),
    "docs/index.html": ("text/html", "<!DOCTYPE html><title>Docs</title><link rel=icon href=data:,><a href=../>Home</a>"),
    "error.html": ("text/html", "<!DOCTYPE html><title>Lost</title><link rel=icon href=data:,>"),
    "assets/site.css": ("text/css", "h1 { color: rgb(1, 2, 3) }"),
    "assets/site.js": ("text/javascript", "document.querySelector('h1').textContent += '!'"),
}  # fmt: skip
WEBSITE = {
    "IndexDocument": {"Suffix": "index.html"},
    "ErrorDocument": {"Key": "error.html"},
    "RoutingRules": [{"Condition": {"KeyPrefixEquals": "old/"}, "Redirect": {"ReplaceKeyPrefixWith": ""}}],
}


def test_browser_loads_index_pages_assets_redirects_and_the_error_page(browser: Any, start_server: StartServer) -> None:
    port = free_port()
    server = start_server(
        *("--metadata.engine", "memory", "--storage.backend", "memory"),
        *("--server.website_domain", "web.localhost", "--server.website_bind", f"127.0.0.1:{port}"),
    )
    client = server.client()
    client.create_bucket(Bucket="shop")
    client.put_bucket_acl(Bucket="shop", ACL="public-read")
    for key, (kind, text) in SITE.items():
        client.put_object(Bucket="shop", Key=key, Body=text.encode(), ContentType=kind, ACL="public-read")
    client.put_bucket_website(Bucket="shop", WebsiteConfiguration=WEBSITE)

    page = browser.new_page()
    complaints: list[str] = []
    page.on("console", lambda message: complaints.append(message.text))
    page.on("pageerror", lambda error: complaints.append(str(error)))
    for site in (f"http://shop.web.localhost:{server.port}/", f"http://shop.web.localhost:{port}/"):
        page.goto(site)
        assert page.locator("h1").inner_text() == "Shop!"
        assert page.locator("h1").evaluate("title => getComputedStyle(title).color") == "rgb(1, 2, 3)"
        for link in ("docs", "old"):
            page.locator(f"#{link}").click()
            page.wait_for_url(f"{site}docs/")
            assert page.title() == "Docs"
            page.get_by_text("Home").click()
            page.wait_for_url(site)
        assert complaints == []
        page.locator("#lost").click()
        page.wait_for_url(f"{site}lost.html")
        assert page.title() == "Lost"
        assert [text for text in complaints if "404" in text] == complaints
        complaints.clear()
    page.close()
