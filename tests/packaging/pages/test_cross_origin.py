"""Browser tests for CORS: what a page from another origin can do with a bucket's rules, and without them."""

from __future__ import annotations

import secrets
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest

from tests.support.servers import RunningServer, boto_client

PART_BYTES = 5 << 20
METHODS = ["GET", "PUT", "POST"]


class _EmptyPage(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<!doctype html><title>page</title>")

    def log_message(self, *_: object) -> None:
        """Suppress the request log."""


@pytest.fixture(scope="module")
def origin() -> Iterator[str]:
    """Serve a site with one empty page, and yield its origin."""
    site = ThreadingHTTPServer(("127.0.0.1", 0), _EmptyPage)
    threading.Thread(target=site.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{site.server_port}"
    site.shutdown()
    site.server_close()


@pytest.fixture
def page(browser: Any, origin: str, server: RunningServer) -> Iterator[Any]:
    """Open the site's page. Its scripts can call `url(operation, parameters)` to presign, as a site's server would."""
    signer = boto_client(server.endpoint, server.access_key, server.secret_key, signature_version="s3v4")
    page = browser.new_page()
    page.expose_function("url", signer.generate_presigned_url)
    page.goto(origin)
    yield page
    page.close()


@pytest.fixture
def ruled(s3: Any, bucket: str, origin: str) -> str:
    """A bucket with a CORS rule that allows the site to upload."""
    rule = {"AllowedOrigins": [origin], "AllowedMethods": METHODS, "AllowedHeaders": ["*"], "ExposeHeaders": ["ETag"]}
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
    return bucket


PUT = """async ([bucket, text]) => {
    const url_ = await url("put_object", {Bucket: bucket, Key: "k", ContentType: "text/plain"});
    try {
        const answer = await fetch(url_, {method: "PUT", body: text, headers: {"Content-Type": "text/plain"}});
        return [answer.status, answer.headers.get("ETag"), answer.headers.get("x-amz-request-id")];
    } catch (error) {
        return error.name;
    }
}"""


def test_a_page_uploads_by_a_presigned_url(page: Any, s3: Any, ruled: str) -> None:
    status, etag, request_id = page.evaluate(PUT, [ruled, "from a page"])
    found = s3.get_object(Bucket=ruled, Key="k")
    assert (status, etag, request_id) == (200, found["ETag"], None), "only ETag is exposed"
    assert (found["Body"].read(), found["ContentType"]) == (b"from a page", "text/plain")


def test_page_cannot_upload_without_a_matching_cors_rule(page: Any, s3: Any, bucket: str) -> None:
    assert page.evaluate(PUT, [bucket, "from a page"]) == "TypeError"
    for origin, methods in (("http://127.0.0.1:1", METHODS), ("*", ["GET"])):
        rule = {"AllowedOrigins": [origin], "AllowedMethods": methods, "AllowedHeaders": ["*"]}
        s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
        assert page.evaluate(PUT, [bucket, "from a page"]) == "TypeError"
    assert "Contents" not in s3.list_objects_v2(Bucket=bucket)


MULTIPART = """async ([bucket, partBytes]) => {
    const named = {Bucket: bucket, Key: "parts"};
    const begun = await (await fetch(await url("create_multipart_upload", named), {method: "POST"})).text();
    const xml = new DOMParser().parseFromString(begun, "application/xml");
    named.UploadId = xml.getElementsByTagName("UploadId")[0].textContent;
    const etags = await Promise.all([["a", partBytes], ["b", 5]].map(async ([letter, size], index) => {
        const part = await url("upload_part", {...named, PartNumber: index + 1});
        return (await fetch(part, {method: "PUT", body: letter.repeat(size)})).headers.get("ETag");
    }));
    const parts = etags.map((etag, index) =>
        `<Part><PartNumber>${index + 1}</PartNumber><ETag>${etag}</ETag></Part>`);
    const answer = await fetch(await url("complete_multipart_upload", named), {
        method: "POST",
        body: `<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`,
    });
    return [answer.status, await answer.text()];
}"""


def test_page_can_read_part_etags_and_complete_a_multipart_upload(page: Any, s3: Any, ruled: str) -> None:
    status, document = page.evaluate(MULTIPART, [ruled, PART_BYTES])
    assert (status, "CompleteMultipartUploadResult" in document) == (200, True)
    assert s3.get_object(Bucket=ruled, Key="parts")["Body"].read() == b"a" * PART_BYTES + b"b" * 5


FORM = """async ([target, fields, text]) => {
    const form = new FormData();
    Object.entries(fields).forEach(([name, value]) => form.append(name, value));
    form.append("file", new Blob([text]), "a.txt");
    try {
        const answer = await fetch(target, {method: "POST", body: form});
        return [answer.status, await answer.text()];
    } catch (error) {
        return error.name;
    }
}"""


def test_a_page_uploads_a_form(page: Any, server: RunningServer, s3: Any, ruled: str) -> None:
    signer = boto_client(server.endpoint, server.access_key, server.secret_key, signature_version="s3v4")
    status = {"success_action_status": "201"}
    signed = signer.generate_presigned_post(ruled, "of a form", status, [status])
    code, document = page.evaluate(FORM, [signed["url"], signed["fields"], "from a form"])
    assert (code, "<Key>of a form</Key>" in document) == (201, True)
    assert s3.get_object(Bucket=ruled, Key="of a form")["Body"].read() == b"from a form"
    # Browsers send a form without a preflight, so the upload is stored. Without a rule the page cannot read the
    # response.
    s3.delete_bucket_cors(Bucket=ruled)
    assert page.evaluate(FORM, [signed["url"], signed["fields"], "again"]) == "TypeError"


READ = """async ([target, options]) => {
    try {
        const answer = await fetch(target, options);
        return [answer.status, await answer.text()];
    } catch (error) {
        return error.name;
    }
}"""


def test_page_can_read_error_responses(page: Any, server: RunningServer, s3: Any, ruled: str) -> None:
    for target, status, code in (
        (s3.generate_presigned_url("get_object", {"Bucket": ruled, "Key": "absent"}), 404, "NoSuchKey"),
        (f"{server.endpoint}/{ruled}/absent", 403, "AccessDenied"),
    ):
        found, document = page.evaluate(READ, [target, {}])
        assert (found, f"<Code>{code}</Code>" in document) == (status, True)


def test_cached_no_cors_response_is_not_reused_for_a_cors_request(page: Any, s3: Any, ruled: str) -> None:
    """An image is requested without Origin. The browser must not reuse that cached response for a script's request."""
    body = secrets.token_hex(8)
    s3.put_object(Bucket=ruled, Key="kept", Body=body.encode(), CacheControl="max-age=3600")
    target = s3.generate_presigned_url("get_object", {"Bucket": ruled, "Key": "kept"})
    assert page.evaluate(READ, [target, {"mode": "no-cors"}]) == [0, ""]
    assert page.evaluate(READ, [target, {"credentials": "include"}]) == [200, body]
