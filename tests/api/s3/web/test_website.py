"""Tests static websites, both on the website port and on the S3 port with a host name under the website domain."""

from __future__ import annotations

import http.client
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S

DOMAIN = "web.test"
LARGE = bytes(range(256)) * 4096 * 3  # large enough to be stored as a file, not inline
PAGES: dict[str, tuple[bytes, str]] = {
    "index.html": (b"<h1>home</h1>", "text/html"),
    "error.html": (b"<h1>lost</h1>", "text/html"),
    "docs/index.html": (b"<h1>docs</h1>", "text/html"),
    "docs/a b&c.txt": (b"odd", "text/plain"),
    "health": (b"a page, not the probe", "text/plain"),
    "film.bin": (LARGE, "video/mp4"),
}
RULES = [
    {"Condition": {"KeyPrefixEquals": "old/"}, "Redirect": {"ReplaceKeyPrefixWith": "docs/"}},
    {"Condition": {"KeyPrefixEquals": "gone"}, "Redirect": {"ReplaceKeyWith": "error.html", "HttpRedirectCode": "302"}},
    {
        "Condition": {"KeyPrefixEquals": "app/", "HttpErrorCodeReturnedEquals": "404"},
        "Redirect": {"HostName": "app.example.com", "Protocol": "https", "ReplaceKeyPrefixWith": "#!/"},
    },
]


@dataclass(frozen=True)
class Sites:
    server: RunningServer
    port: int
    s3: Any = field(repr=False)

    def make(self, *, name: str = "", lists: bool = True, **configuration: Any) -> str:
        """Create a bucket that everybody may read, with PAGES and a website."""
        name = name or fresh_name()
        self.s3.create_bucket(Bucket=name)
        self.let_read(name, lists=lists)
        for key, (body, kind) in PAGES.items():
            self.s3.put_object(Bucket=name, Key=key, Body=body, ContentType=kind)
        configuration = configuration or {"ErrorDocument": {"Key": "error.html"}, "RoutingRules": RULES}
        if "RedirectAllRequestsTo" not in configuration:
            configuration = {"IndexDocument": {"Suffix": "index.html"}, **configuration}
        self.s3.put_bucket_website(Bucket=name, WebsiteConfiguration=configuration)
        return name

    def let_read(self, name: str, *, lists: bool, resource: str = "*", **condition: Any) -> None:
        arn = f"arn:aws:s3:::{name}"
        read = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"{arn}/{resource}"}
        statements = [{**read, **condition}]
        if lists:
            statements.append({"Effect": "Allow", "Principal": "*", "Action": "s3:ListBucket", "Resource": arn})
        policy = {"Version": "2012-10-17", "Statement": statements}
        self.s3.put_bucket_policy(Bucket=name, Policy=json.dumps(policy))

    def get(
        self,
        site: str,
        path: str = "/",
        method: str = "GET",
        headers: Mapping[str, str] | None = None,
        port: int | None = None,
        host: str = "",
    ) -> raw.Reply:
        connection = http.client.HTTPConnection("127.0.0.1", port or self.server.port, timeout=PATIENCE_S)
        try:
            connection.request(method, path, headers={"Host": host or f"{site}.{DOMAIN}", **(headers or {})})
            answer = connection.getresponse()
            return raw.Reply(answer.status, {name.lower(): text for name, text in answer.getheaders()}, answer.read())
        finally:
            connection.close()


@pytest.fixture(scope="module")
def sites(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sites]:
    port = free_port()
    args = ("--server.website_domain", DOMAIN, "--server.website_bind", f"127.0.0.1:{port}")
    server = RunningServer(tmp_path_factory.mktemp("sites") / "data", args, workers=2)
    try:
        server.start()
        yield Sites(server, port, server.client())
    finally:
        server.kill9()


@pytest.fixture(scope="module")
def site(sites: Sites) -> str:
    return sites.make()


# -- pages ---------------------------------------------------------------------------------------------------------


@pytest.mark.each_backend
def test_site_is_served_on_both_the_s3_and_website_ports(sites: Sites, site: str) -> None:
    for port in (sites.server.port, sites.port):
        for path, key in (
            ("/", "index.html"),
            ("/docs/", "docs/index.html"),
            ("/docs/a%20b&c.txt", "docs/a b&c.txt"),
            ("/health", "health"),
            ("/film.bin?v=100%", "film.bin"),
        ):
            shown, head = (sites.get(site, path, method, port=port) for method in ("GET", "HEAD"))
            assert (shown.status, shown.body) == (200, PAGES[key][0]), path
            assert shown.headers["content-type"] == PAGES[key][1]
            assert (head.status, head.body) == (200, b"")
            assert head.headers["content-length"] == str(len(shown.body))


def test_website_port_selects_the_bucket_by_the_full_host_name(sites: Sites) -> None:
    name = sites.make(name=f"www.{fresh_name()}.example")
    for host in (name, f"{name}:8080", name.upper()):
        assert sites.get("", port=sites.port, host=host).body == b"<h1>home</h1>"
    assert sites.get("", host=name).code == "AccessDenied"  # S3, on its own port


def test_a_directory_without_a_slash_is_redirected_if_it_has_an_index(sites: Sites, site: str) -> None:
    reply = sites.get(site, "/docs?x=1")
    assert (reply.status, reply.headers["location"]) == (302, "/docs/?x=1")
    assert sites.get(site, "/doc").status == 404


@pytest.mark.each_backend
def test_website_supports_ranges_and_conditional_requests(sites: Sites, site: str) -> None:
    whole = sites.get(site, "/film.bin")
    part = sites.get(site, "/film.bin", headers={"Range": "bytes=1000-1999"})
    assert (part.status, part.body) == (206, LARGE[1000:2000])
    assert part.headers["content-range"] == f"bytes 1000-1999/{len(LARGE)}"
    same = sites.get(site, "/film.bin", headers={"If-None-Match": whole.headers["etag"]})
    assert (same.status, same.body) == (304, b"")
    assert sites.get(site, "/film.bin", headers={"If-Match": '"other"'}).status == 412
    beyond = sites.get(site, "/film.bin", headers={"Range": "bytes=99999999-"})
    assert (beyond.status, beyond.headers["content-range"]) == (416, f"bytes */{len(LARGE)}")


def test_website_follows_the_buckets_cors_rules(sites: Sites) -> None:
    name = sites.make()
    assert "access-control-allow-origin" not in sites.get(name, headers={"Origin": "http://a.example"}).headers
    rule = {"AllowedOrigins": ["http://a.example"], "AllowedMethods": ["GET"]}
    sites.s3.put_bucket_cors(Bucket=name, CORSConfiguration={"CORSRules": [rule]})
    for path in ("/", "/missing"):
        allowed = sites.get(name, path, headers={"Origin": "http://a.example"}).headers
        assert allowed["access-control-allow-origin"] == "http://a.example"
        assert (
            "access-control-allow-origin" not in sites.get(name, path, headers={"Origin": "http://b.example"}).headers
        )
    assert sites.get(name).headers["vary"].startswith("Origin")


# -- errors --------------------------------------------------------------------------------------------------------


@pytest.mark.each_backend
def test_error_document_is_served_with_the_errors_status(sites: Sites, site: str) -> None:
    conditional = {"If-None-Match": "*", "Range": "bytes=0-1"}
    for headers in ({}, conditional):
        reply = sites.get(site, "/missing.html", headers=headers)
        assert (reply.status, reply.body) == (404, b"<h1>lost</h1>")
        assert (reply.headers["x-amz-error-code"], reply.headers["content-type"]) == ("NoSuchKey", "text/html")
    head = sites.get(site, "/missing.html", "HEAD")
    assert (head.status, head.headers["content-length"]) == (404, "13")


def test_built_in_error_page_is_served_without_an_error_document(sites: Sites) -> None:
    bare = sites.make(RoutingRules=RULES)
    reply = sites.get(bare, "/%3Cscript%3E")
    assert (reply.status, reply.headers["content-type"]) == (404, "text/html; charset=utf-8")
    assert b"<h1>404 Not Found</h1>" in reply.body
    assert b"&lt;script&gt;" in reply.body
    assert b"<script>" not in reply.body
    lost = sites.make(ErrorDocument={"Key": "nowhere.html"})
    assert b"nowhere.html: The specified key does not exist." in sites.get(lost, "/missing").body


def test_missing_page_is_403_without_list_permission(sites: Sites) -> None:
    name = sites.make(lists=False)
    reply = sites.get(name, "/missing.html")
    assert (reply.status, reply.body) == (403, b"<h1>lost</h1>")
    assert reply.headers["x-amz-error-code"] == "AccessDenied"


def test_site_serves_only_publicly_readable_objects(sites: Sites) -> None:
    name = sites.make()
    sites.let_read(name, lists=False, resource="index.html")
    assert sites.get(name).status == 200
    secret = sites.get(name, "/docs/index.html")
    assert (secret.status, secret.headers["content-type"]) == (403, "text/html; charset=utf-8")
    assert sites.get(name, "/docs").status == 403  # a redirect would reveal that an index document exists
    sites.s3.delete_bucket_policy(Bucket=name)
    assert sites.get(name).status == 403
    sites.s3.put_object_acl(Bucket=name, Key="index.html", ACL="public-read")
    assert sites.get(name).status == 200


def test_the_public_access_block_closes_a_site(sites: Sites) -> None:
    name = sites.make()
    block = {"RestrictPublicBuckets": True}
    sites.s3.put_public_access_block(Bucket=name, PublicAccessBlockConfiguration=block)
    assert sites.get(name).status == 403
    sites.s3.delete_public_access_block(Bucket=name)
    assert sites.get(name).status == 200


def test_policy_can_restrict_a_site_by_referer(sites: Sites) -> None:
    name = sites.make(ErrorDocument={"Key": "error.html"})
    condition = {"StringLike": {"aws:Referer": "http://friend.example/*"}}
    sites.let_read(name, lists=False, Condition=condition)
    assert sites.get(name, "/film.bin", headers={"Referer": "http://friend.example/x"}).status == 200
    assert sites.get(name, "/film.bin", headers={"Referer": "http://other.example/x"}).status == 403


def test_website_allows_only_get_and_head(sites: Sites, site: str) -> None:
    for method in ("PUT", "POST", "DELETE", "PATCH"):
        for port in (sites.server.port, sites.port):
            reply = sites.get(site, "/index.html", method, port=port)
            assert (reply.status, reply.headers["allow"]) == (405, "GET, HEAD"), method
    assert sites.get(site).status == 200


def test_host_without_a_bucket_or_website_configuration_is_not_found(sites: Sites) -> None:
    name = fresh_name()
    sites.s3.create_bucket(Bucket=name, ACL="public-read")
    assert sites.get(name).headers["x-amz-error-code"] == "NoSuchWebsiteConfiguration"
    assert sites.get("there-is-no-such-bucket").headers["x-amz-error-code"] == "NoSuchBucket"
    assert sites.get("", port=sites.port, host="127.0.0.1").status == 404


def test_path_that_is_not_a_valid_key_is_a_bad_request(sites: Sites, site: str) -> None:
    for path in ("/%FF", "/%zz", "/" + "k" * 1025):
        assert sites.get(site, path).status == 400


def test_page_hidden_by_a_delete_marker_is_not_found(sites: Sites) -> None:
    name = sites.make()
    sites.s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    sites.s3.delete_object(Bucket=name, Key="index.html")
    assert sites.get(name).status == 404


# -- redirects -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("path", "status", "where"),
    [
        ("/old/a%20b&c.txt", 301, "/docs/a%20b&c.txt"),
        ("/old/?q=1", 301, "/docs/?q=1"),
        ("/gone/for/good", 302, "/error.html"),
        ("/app/page/7", 301, "https://app.example.com/#!/page/7"),
    ],
)
def test_routing_rules_redirect_matching_paths(sites: Sites, site: str, path: str, status: int, where: str) -> None:
    reply = sites.get(site, path)
    assert (reply.status, reply.headers["location"], reply.body) == (status, where, b"")


def test_error_routing_rule_does_not_redirect_existing_pages(sites: Sites, site: str) -> None:
    sites.s3.put_object(Bucket=site, Key="app/there", Body=b"here")
    assert sites.get(site, "/app/there").body == b"here"


def test_object_with_a_redirect_location_redirects(sites: Sites, site: str) -> None:
    where = "https://example.com/new?a=b#c"
    sites.s3.put_object(Bucket=site, Key="moved", Body=b"old", WebsiteRedirectLocation=where)
    reply = sites.get(site, "/moved")
    assert (reply.status, reply.headers["location"], reply.body) == (301, where, b"")
    assert sites.s3.get_object(Bucket=site, Key="moved")["Body"].read() == b"old"


def test_a_whole_site_may_be_redirected(sites: Sites) -> None:
    name = sites.make(RedirectAllRequestsTo={"HostName": "example.com"})
    assert sites.get(name, "/a/b?c=d").headers["location"] == "http://example.com/a/b?c=d"
    secure = sites.make(RedirectAllRequestsTo={"HostName": "example.com", "Protocol": "https"})
    assert sites.get(secure, "/").headers["location"] == "https://example.com/"


def test_path_with_a_leading_double_slash_cannot_redirect_to_another_host(sites: Sites, site: str) -> None:
    sites.s3.put_object(Bucket=site, Key="/other.example/index.html", Body=b"x")
    assert sites.get(site, "//other.example").headers["location"] == f"http://{site}.{DOMAIN}//other.example/"


# -- configuration -------------------------------------------------------------------------------------------------


def test_website_configuration_round_trips_and_can_be_deleted(sites: Sites) -> None:
    name = sites.make()
    found = sites.s3.get_bucket_website(Bucket=name)
    del found["ResponseMetadata"]
    assert found == {
        "IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "error.html"}, "RoutingRules": RULES
    }  # fmt: skip
    everything = {"RedirectAllRequestsTo": {"HostName": "example.com", "Protocol": "https"}}
    sites.s3.put_bucket_website(Bucket=name, WebsiteConfiguration=everything)
    assert sites.s3.get_bucket_website(Bucket=name)["RedirectAllRequestsTo"] == everything["RedirectAllRequestsTo"]
    sites.s3.delete_bucket_website(Bucket=name)
    sites.s3.delete_bucket_website(Bucket=name)
    with pytest.raises(ClientError, match="NoSuchWebsiteConfiguration"):
        sites.s3.get_bucket_website(Bucket=name)
    assert sites.get(name).status == 404


@pytest.mark.ci
def test_site_survives_a_kill(sites: Sites) -> None:
    name = sites.make()
    sites.server.restart()
    assert sites.get(name).body == b"<h1>home</h1>"


INDEX = "<IndexDocument><Suffix>i</Suffix></IndexDocument>"


def rule(inside: str) -> str:
    return f"{INDEX}<RoutingRules><RoutingRule>{inside}</RoutingRule></RoutingRules>"


@pytest.mark.parametrize(
    ("document", "code", "says"),
    [
        ("", "InvalidArgument", "A value for IndexDocument Suffix must be provided"),
        ("<IndexDocument><Suffix>a/b</Suffix></IndexDocument>", "InvalidArgument", "not well formed"),
        ("<IndexDocument><Suffix></Suffix></IndexDocument>", "InvalidArgument", "not well formed"),
        ("<IndexDocument/>", "MalformedXML", ""),
        (f"{INDEX}<ErrorDocument><Key></Key></ErrorDocument>", "MalformedXML", ""),
        (f"{INDEX}<RoutingRules/>", "MalformedXML", ""),
        (f"{INDEX}<RedirectAllRequestsTo><HostName>h</HostName></RedirectAllRequestsTo>", "InvalidArgument", "conjunction"),
        ("<RedirectAllRequestsTo><Protocol>http</Protocol></RedirectAllRequestsTo>", "MalformedXML", ""),
        (rule("<Redirect/>"), "MalformedXML", ""),
        (rule("<Condition/><Redirect><HostName>h</HostName></Redirect>"), "InvalidRequest", "Condition cannot be empty"),
        (rule("<Redirect><Protocol>ftp</Protocol></Redirect>"), "InvalidRequest", "Invalid protocol"),
        (rule("<Redirect><HostName>a b</HostName></Redirect>"), "InvalidRequest", "HostName"),
        (rule("<Redirect><HttpRedirectCode>300</HttpRedirectCode></Redirect>"), "InvalidRequest", "redirect code (300)"),
        (
            rule("<Redirect><ReplaceKeyWith>a</ReplaceKeyWith><ReplaceKeyPrefixWith>b</ReplaceKeyPrefixWith></Redirect>"),
            "InvalidRequest",
            "but not both",
        ),
        (
            rule(
                "<Condition><HttpErrorCodeReturnedEquals>200</HttpErrorCodeReturnedEquals></Condition>"
                "<Redirect><HostName>h</HostName></Redirect>"
            ),
            "InvalidRequest",
            "error code (200)",
        ),
        (
            f"{INDEX}<RoutingRules>"
            + "<RoutingRule><Redirect><HostName>h</HostName></Redirect></RoutingRule>" * 51
            + "</RoutingRules>",
            "InvalidRequest",
            "limited to 50",
        ),
    ],
)  # fmt: skip
def test_invalid_website_configuration_is_rejected(crowd: Crowd, document: str, code: str, says: str) -> None:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    body = f"<WebsiteConfiguration>{document}</WebsiteConfiguration>".encode()
    reply = crowd.request("PUT", f"/{name}?website", body, by=crowd.alice)
    assert (reply.status, reply.code) == (400, code)
    assert says in reply.text("Message")
    assert crowd.request("GET", f"/{name}?website", by=crowd.alice).code == "NoSuchWebsiteConfiguration"


def test_only_the_owner_configures_a_site(crowd: Crowd) -> None:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name, ACL="public-read-write")
    body = f"<WebsiteConfiguration>{INDEX}</WebsiteConfiguration>".encode()
    for method in ("GET", "PUT", "DELETE"):
        assert crowd.request(method, f"/{name}?website", body, by=crowd.bob).code == "AccessDenied"
    assert crowd.request("PUT", f"/{name}?website", body, by=crowd.alice).status == 200
