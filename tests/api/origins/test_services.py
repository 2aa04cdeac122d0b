"""The readers of S3, Google and Azure, on real services and emulators (specs/origin-services.md)."""

import gzip
import hashlib
import json
import random
import re
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import cache, partial

import pytest

from bleepstore.config import Config
from bleepstore.config.sections.storage import Aws
from bleepstore.config.values.origins import Origin
from bleepstore.domain.digests import checksum_of
from bleepstore.origins.sources import remote
from bleepstore.origins.sources.aws import client_for
from bleepstore.origins.sources.base import ObjectChanged, OriginUnavailable, Unreadable
from bleepstore.s3_client.errors import Rejected
from bleepstore.storage.remote import retry
from tests import ROOT
from tests.api.origins.services import S3_SERVICES, SERVICES, listed, new_bucket, read, started
from tests.contract.patience import lift
from tests.support import comparer
from tests.support.client_certificates import MutualTls
from tests.support.fault_proxy import ALWAYS, Fault, answer, cut_download, hang, passing, receive_body, swallow
from tests.support.origins import Attached, with_origins
from tests.support.servers import boto_client
from tests.system.migration.sides import put_parts, rewrite

# A reader keeps its connections for as long as its process runs.
pytestmark = [pytest.mark.full, pytest.mark.filterwarnings("ignore:unclosed:ResourceWarning")]

MIB = 1 << 20
LARGE = random.Random(1).randbytes(3 * MIB + 5)
PACKED = gzip.compress(LARGE[:999] * 9, mtime=0)
NO_KEYS = {"access_key_id": "", "secret_access_key": ""}


def on(*kinds):
    return pytest.mark.parametrize("old", kinds, indirect=True)


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    with ExitStack() as stack:
        yield cache(lambda kind: stack.enter_context(started(kind, tmp_path_factory.mktemp(kind))))


@pytest.fixture
def old(request, service, monkeypatch):
    """A new bucket. No test may send it anything but GET and HEAD through its proxy."""
    bucket = new_bucket(request.param, service(request.param))
    lift(monkeypatch, retry, "CONNECT_TIMEOUT_S", "READ_TIMEOUT_S")
    if bucket.kind == "gcp":
        monkeypatch.setattr("bleepstore.storage.gcp.session._TIMEOUTS_S", None)
    if bucket.kind == "azure":
        monkeypatch.setattr("bleepstore.storage.azure.backend.READ_TIMEOUT_S", retry.READ_TIMEOUT_S)
    with bucket.proxy:
        yield bucket
    assert {method for method, _ in bucket.proxy.seen} <= {"GET", "HEAD"}


def stored(old, body=b"x", **options):
    """Store the object "thing", and return a reader and its entry."""
    old.put("thing", body, **options)
    source = old.source()
    return source, listed(source)["thing"]


def reason(kind, call, *arguments):
    with pytest.raises(kind) as caught:
        call(*arguments)
    return caught.value.reason


def reasons(source, entry):
    """Return why a listing, a description and a read each find the origin unavailable."""
    calls = partial(listed, source), partial(source.describe, entry.key), partial(read, source, entry)
    return [reason(OriginUnavailable, call) for call in calls]


def s3_error(status, code):
    return answer(status, f"<Error><Code>{code}</Code></Error>".encode())


def without(pattern):
    """Return a proxy's action that cuts something from a request."""

    def act(exchange):
        exchange.head = re.sub(pattern, b"", exchange.head, flags=re.IGNORECASE)
        passing(exchange)

    return act


def public(old):
    """Let everybody list and read the bucket, and return a reader without credentials."""
    if old.kind == "azure":
        old.container.set_container_access_policy({}, public_access="container")
        return old.source({"anonymous": True}, connection_string="", endpoint_url=old.proxy.url)
    if old.kind == "gcp":
        return old.source({"anonymous": True})
    bucket = f"arn:aws:s3:::{old.name}"
    grants = {"s3:ListBucket": bucket, "s3:GetObject": f"{bucket}/thing*"}
    statements = [{"Effect": "Allow", "Principal": "*", "Action": key, "Resource": arn} for key, arn in grants.items()]
    old.s3.put_bucket_policy(Bucket=old.name, Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))
    return old.source({"anonymous": True}, **NO_KEYS)


@on(*SERVICES)
def test_a_listing_costs_one_request_for_1000_keys_and_is_never_partial(old):
    keys = {f"run/{number:04} +" for number in range(1_003)} | {"run-2/a", "run.txt", "z"}
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(partial(old.put, body=b""), keys))
    assert listed(old.source()).keys() == keys
    assert old.proxy.count() == 2
    for action in (answer(403), answer(404)):
        old.proxy.add(Fault(action, skip=1))
        reason(OriginUnavailable, listed, old.source())
    old.proxy.add(Fault(answer(200, b"{}" if old.kind == "gcp" else b"<html/>"), times=ALWAYS))
    assert "unexpected response" in reason(OriginUnavailable, listed, old.source())


@on(*SERVICES)
def test_odd_keys_under_an_odd_prefix(old):
    keys = ["a b+c", "%41%2F%", "é😀", "a?b#c&d=<e>", "..a/b..", "tab\tx", "~*'\""]
    if old.kind != "azure":
        keys += ["\x01\x7f", "new\nline"]
    if old.kind in ("garage", "bleepstore", "gcp"):
        keys += ["up/../x", "../y", "two//slashes", "/first", "./z"]
    for key in keys:
        old.put(f"p +%é/{key}", key.encode())
    old.put("p +%é/", b"")
    old.put("p outside")
    source = old.source(prefix="p +%é/")
    entries = listed(source)
    assert sorted(entries) == sorted(keys)
    for key, entry in entries.items():
        assert source.describe(key).entry._replace(modified_ms=entry.modified_ms) == entry
        assert read(source, entry) == key.encode()
    assert [source.describe(key) for key in ("a b", "..a", "..a/")] == [None] * 3
    assert list(listed(old.source(prefix="p out"))) == ["side"]


@on(*SERVICES)
def test_a_gzip_encoded_object_is_described_and_read_as_stored(old):
    source, entry = stored(old, PACKED, encoding="gzip", metadata={"Who": "me"}, tags={"b": "", "a": "1"})
    found = source.describe("thing")
    assert (found.entry.token, found.entry.size_bytes) == (entry.token, len(PACKED))
    assert found.entry.etag == ("" if old.kind == "azure" else hashlib.md5(PACKED).hexdigest())
    assert found.attributes.headers == (("Content-Type", "text/x"), ("Content-Encoding", "gzip"))
    assert found.attributes.user_metadata == (("who", "me"),)
    assert found.tags == (() if old.kind in ("garage", "gcp") else (("a", "1"), ("b", "")))
    if old.kind not in ("azure", "seaweedfs"):
        assert found.checksum.value == checksum_of(found.checksum.algorithm, PACKED)
    assert (read(source, entry), read(source, entry, 7, 100)) == (PACKED, PACKED[7:107])


@on(*SERVICES)
def test_a_read_survives_throttling_and_cut_connections(old):
    source, entry = stored(old, LARGE)
    for action in (
        answer(503),
        answer(429),
        answer(500),
        swallow,
        cut_download(MIB + 9),
        cut_download(9, is_reset=False),
    ):
        before, fault = old.proxy.count(), old.proxy.add(Fault(action))
        assert read(source, entry, 3, 3 * MIB) == LARGE[3:-2]
        assert (fault.met, old.proxy.count() - before) == (1, 2)
    old.proxy.add(Fault(answer(503)))
    assert source.describe("thing").entry.token == entry.token
    old.proxy.add(Fault(cut_download(50, is_reset=False)))
    assert listed(source) == {"thing": entry}


@on(*SERVICES)
def test_a_change_before_or_during_a_read_is_noticed(old):
    source, entry = stored(old, LARGE)

    def cut_and_change(exchange):
        cut_download(2 * MIB, is_reset=False)(exchange)
        old.put("thing", LARGE[::-1])

    old.proxy.add(Fault(cut_and_change))
    for change in (list, list, partial(old.put, "thing", b""), partial(old.delete, "thing")):
        change()
        with pytest.raises(ObjectChanged):
            read(source, entry)
    assert source.describe("thing") is None


@on("minio", "gcp", "azure")
def test_a_public_bucket_behind_a_proxy_that_drops_ranges_or_conditions(old):
    entry, source = stored(old, b"first")[1], public(old)
    assert (listed(source), read(source, entry)) == ({"thing": entry}, b"first")
    old.proxy.add(Fault(without(rb"\r\n(if-match|(x-ms-)?range):[^\r]*|&ifGenerationMatch=\d+"), times=ALWAYS))
    assert "UnexpectedRange" in reason(OriginUnavailable, read, source, entry, 1, 2)
    old.put("thing", b"other")
    with pytest.raises(ObjectChanged):
        read(source, entry)


@on(*SERVICES)
def test_a_missing_bucket_or_wrong_keys_never_mean_a_missing_object(old):
    _, entry = stored(old)
    mistakes = [{"container" if old.kind == "azure" else "bucket": "no-such-bucket"}]
    if old.backend == "aws":
        mistakes += [{"secret_access_key": "a-wrong-secret"}, {"access_key_id": "nobody"}]
    if old.backend == "azure":
        mistakes += [{"connection_string": old.settings["connection_string"].replace("Eby8", "AAAA")}]
    for mistake in mistakes:
        for text in reasons(old.source(**mistake), entry):
            assert re.search(r"check (storage\.origins\.old\.|the account)", text)


@on("minio")
def test_a_read_of_a_hanging_origin_ends(old, monkeypatch):
    source, entry = stored(old)
    monkeypatch.setattr(retry, "READ_TIMEOUT_S", 0.05)
    old.proxy.add(Fault(hang, times=ALWAYS))
    assert "timed out" in reason(OriginUnavailable, read, source, entry)


@on("minio", "garage", "bleepstore")
def test_a_wrong_region_is_corrected(old):
    _, entry = stored(old)
    assert old.source(region="eu-west-9").describe("thing").entry.token == entry.token


@pytest.mark.parametrize(("name", "host"), [("photos", "photos.s3"), ("my.photos", "s3")])
def test_the_addresses_at_aws(name, host):
    client = client_for(Origin("old", "aws", aws=Aws(name, region="us-east-2")), Config())  # it sends nothing
    assert client.endpoint == f"https://{host}.us-east-2.amazonaws.com"
    assert client.redirected(Rejected("", 301, "", "eu-west-1")).endpoint == f"https://{host}.eu-west-1.amazonaws.com"


def test_virtual_host_style(start_server, monkeypatch):
    old, resolve = new_bucket("bleepstore", start_server("--server.domain", "s3.localhost")), socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *rest: resolve("127.0.0.1", *rest))
    with old.proxy:
        old.put("thing")
        source = old.source(endpoint_url=f"http://s3.localhost:{old.proxy.port}/", use_path_style=False)
        assert read(source, listed(source)["thing"]) == b"x"
        assert old.proxy.seen[-1] == ("GET", "/thing")


@on("minio")
def test_a_private_ca_a_client_certificate_and_customer_keys(old, start_server, tmp_path, monkeypatch):
    site = MutualTls(tmp_path)
    server = start_server(*(f"--{name}={path}" for name, path in site.tls.items()), scheme="https")
    s3 = server.client(verify=site.own, client_cert=site.file("ann"))
    s3.create_bucket(Bucket=old.name)
    s3.put_object(Bucket=old.name, Key="thing", Body=b"x", **comparer.CUSTOMER)
    old.settings |= {
        "endpoint_url": server.endpoint,
        "access_key_id": server.access_key,
        "secret_access_key": server.secret_key,
    }
    assert "certificate verify failed" in reason(OriginUnavailable, listed, old.source())
    monkeypatch.setenv("AWS_CA_BUNDLE", site.own)
    reason(OriginUnavailable, listed, old.source())
    source = old.source(environ={"BLEEPSTORE_CLIENT_CERT_FILE": site.file("ann")})
    assert "customer's key" in reason(Unreadable, source.describe, "thing")


@on("minio")
def test_explicit_keys_need_no_sdk(old):
    old.put("thing")
    script = """if True:
        import sys
        sys.modules.update(botocore=None, requests=None)
        from bleepstore.config import load_config
        from bleepstore.origins.sources import aws, azure, gcp
        config = load_config({}, environ={"BLEEPSTORE_STORAGE_ORIGINS": sys.argv[1]})
        assert aws.S3Source(config.storage.origins[0], config, "").describe("thing")"""
    subprocess.run([sys.executable, "-c", script, json.dumps({"old": old.origin()})], check=True, cwd=ROOT / "app")


@on(*S3_SERVICES)
def test_folder_markers_and_metadata_that_is_not_ascii(old):
    old.put("folder/", b"")
    old.s3.meta.events.register("before-sign", lambda request, **_: request.headers.add_header("x-amz-meta-a", "é"))
    old.put("folder/thing")
    source = old.source()
    assert all(map(source.describe, listed(source)))
    value = dict(source.describe("folder/thing").attributes.user_metadata)["a"]
    assert value.lower() in ("\xc3\xa9".lower(), "=?utf-8?b?w6k=?=", "=?utf-8?q?=c3=a9?=")


@on("minio")
def test_the_credential_chain_is_asked_again_when_its_keys_expire(old, monkeypatch):
    _, entry = stored(old)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "expired")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", old.settings["secret_access_key"])

    def rotate(exchange):
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", old.settings["access_key_id"])
        passing(exchange)

    old.proxy.add(Fault(rotate))
    assert read(old.source(**NO_KEYS), entry) == b"x"


@on("minio")
def test_only_a_trustworthy_etag_is_described(old):
    source, entry = stored(old, ServerSideEncryption="aws:kms")
    assert entry.etag
    assert (source.describe("thing").entry[3:5], read(source, entry)) == ((entry.token, ""), b"x")
    old.put("thing", ServerSideEncryption="AES256")
    assert source.describe("thing").entry.etag == hashlib.md5(b"x").hexdigest()
    assert old.source({"verify_etags": False}).describe("thing").entry.etag == ""


@on("minio", "bleepstore")
def test_a_forbidden_object_or_tag_set_is_unreadable(old):
    source, _ = stored(old)
    old.put("private")
    anonymous = public(old)
    assert anonymous.describe("thing")
    assert anonymous.describe("gone") is None
    assert "denies" in reason(Unreadable, anonymous.describe, "private")
    assert "denies" in reason(Unreadable, read, anonymous, listed(anonymous)["private"])
    old.proxy.add(Fault(s3_error(403, "AccessDenied"), contains=("tagging",)))
    assert "s3:GetObjectTagging" in reason(Unreadable, source.describe, "thing")


@on("garage")
def test_a_service_without_tagging_is_asked_once(old):
    source, _ = stored(old)
    assert source.describe("thing") == source.describe("thing")
    assert old.proxy.count(contains="tagging") == 1


@on("bleepstore")
def test_an_archived_object_is_one_that_cannot_be_read(old):
    source, entry = stored(old, StorageClass="GLACIER")
    assert (entry.obstacle, source.describe("thing").attributes.storage_class) == ("", "STANDARD")
    old.proxy.add(Fault(s3_error(403, "InvalidObjectState"), "GET"))
    assert reason(Unreadable, source.describe, "thing") == "it is archived"

    def as_aws(more, _, head, body):
        return head[:-2] + b"Server: AmazonS3\r\n\r\n", body.replace(b"</Contents>", more + b"</Contents>")

    for more in (b"", b"", b"<RestoreStatus><IsRestoreInProgress>false</IsRestoreInProgress></RestoreStatus>"):
        old.proxy.add(Fault(rewrite(partial(as_aws, more))))
    assert [listed(source)["thing"].obstacle for _ in range(3)] == ["", "it is archived", ""]


@on("minio")
def test_an_object_that_is_listed_but_not_served_is_reported(old):
    source, _ = stored(old)
    old.proxy.add(Fault(answer(404), "HEAD", times=ALWAYS))
    assert "does not serve" in reason(Unreadable, source.describe, "thing")


@on("gcp")
def test_googles_free_form_metadata_and_customer_keys(old):
    source, _ = stored(old, metadata={"a b:é": "é", "Two": "1", "two": "2", "lines": "a\r\nb"})
    expected = {"a%20b%3a%c3%a9": "\xc3\xa9", "two": "1,2", "lines": "=?UTF-8?b?YQ0KYg==?="}
    assert dict(source.describe("thing").attributes.user_metadata) == expected
    encrypted = b'"customerEncryption":{"keySha256":"x"},"name"'
    old.proxy.add(Fault(rewrite(lambda _, head, body: (head, body.replace(b'"name"', encrypted))), times=2))
    assert listed(source)["thing"].obstacle == reason(Unreadable, source.describe, "thing")


@on("azure")
def test_azures_kinds_of_blobs(old):
    appended = old.put("append", b"log", blob_type="AppendBlob")
    old.put("page", LARGE[:512], blob_type="PageBlob")
    old.put("folder", b"", {"hdi_isfolder": "true"})
    old.put("cold").set_standard_blob_tier("Archive")
    entries = listed(source := old.source())
    assert (list(entries), source.describe("folder")) == (["append", "cold", "page"], None)
    assert (read(source, entries["append"]), read(source, entries["page"])) == (b"log", LARGE[:512])
    assert entries["cold"].obstacle == reason(Unreadable, source.describe, "cold") == "it is archived"
    assert reason(Unreadable, read, source, entries["cold"]) == "it is archived"
    assert "segment" in reason(Unreadable, source.describe, "a/../page")
    appended.append_block(b"more")
    with pytest.raises(ObjectChanged):
        read(source, entries["append"])


@on("azure")
def test_azures_empty_pages_encoded_names_and_customer_keys(old):
    empty = answer(200, b"<EnumerationResults><Blobs/><NextMarker>a</NextMarker></EnumerationResults>")
    last = b"""\xef\xbb\xbf<EnumerationResults><Blobs><Blob><Name Encoded="true">a+%EF%BF%BF</Name><Properties>
        <Last-Modified>Wed, 01 Jan 2020 00:00:00 GMT</Last-Modified><Etag>0x1</Etag><Content-Length>1</Content-Length>
        <CustomerProvidedKeySha256>x</CustomerProvidedKeySha256></Properties></Blob></Blobs></EnumerationResults>"""
    for action in (empty, answer(200, last), empty, empty):
        old.proxy.add(Fault(action))
    assert "customer's key" in listed(old.source())["a+\uffff"].obstacle
    assert "does not end" in reason(OriginUnavailable, listed, old.source())


@on("gcp")
@pytest.mark.parametrize("hidden_in", ["prefix=", "/storage/v1/"], ids=["the listing", "all answers"])
def test_objects_without_an_md5_are_not_fetched_again(old, start_server, hidden_in):
    def without_md5(exchange):
        with exchange.forward(exchange.body()) as upstream:
            head, rest = exchange.answer_head(upstream)
            response = head + rest + b"".join(receive_body(upstream, head, rest))
        exchange.client.sendall(response.replace(b'"md5Hash"', b'"nothing"'))

    old.put("thing", b"bytes")
    old.proxy.add(Fault(without_md5, contains=(hidden_in,), times=ALWAYS))
    here = Attached(start_server(environ=with_origins(old=old.origin())), "photos").attach("old", copy="all")
    here.wait_for(lambda status: status["uncopied"] == 0)
    before = old.proxy.count()

    assert [here.run("scan")["changed"] for _ in range(2)] == [0, 0]
    assert old.proxy.count() - before == 2
    old.put("thing", b"BYTES")
    here.run("scan")
    here.assert_serves({"thing": b"BYTES"})


@on(*SERVICES)
def test_from_attach_to_detach(old, start_server):
    files = {"a b+%é": b"odd", "empty": b"", "large": LARGE, "changed": b"1", "read": b"1", "deleted": b"1"}
    for key, body in files.items():
        old.put(key, body, {"who": "me"}, tags={"a": "b"})
    old.put("packed", PACKED, encoding="gzip")
    old.put("folder/", b"")
    files |= {"packed": PACKED, "folder/": b""}
    if old.kind in S3_SERVICES:
        put_parts(old.s3, old.name, "parts", 5 * MIB, 7, ChecksumAlgorithm="CRC32", ContentType="text/x")
        old.put("chunks", LARGE * 3)
        files |= {"parts": b"\1" * 5 * MIB + b"\2" * 7, "chunks": LARGE * 3}
    here = Attached(start_server(environ=with_origins(old=old.origin())), "photos").attach("old")
    here.assert_serves(files)
    before = old.proxy.count()
    here.run("scan")
    assert old.proxy.count() - before == 1

    for key in ("changed", "read", "added"):
        files[key] = b"2"
        old.put(key, b"2")
    old.delete("deleted")
    del files["deleted"]
    assert here.get("read") == b"2"
    for key in ("empty", "large"):
        old.put(key, files[key] + b"more", {"who": "me"}, tags={"a": "b"})
        files[key] += b"more"
        assert here.s3.head_object(Bucket="photos", Key=key)["ContentLength"] == len(files[key])
    here.run("scan")
    here.assert_serves(files)
    old.proxy.go_away()
    assert here.error("get_object", Key="large").startswith("ServiceUnavailable")
    old.proxy.come_back()

    here.run("take-over")
    assert here.run("detach")["state"] == "detached"
    old.proxy.go_away()
    here.assert_serves(files)
    assert here.s3.head_object(Bucket="photos", Key="large")["Metadata"] == {"who": "me"}
    if old.kind in S3_SERVICES:
        comparer.assert_alike(old.s3, old.name, here.s3, "photos")


@on(*SERVICES)
def test_a_listing_has_the_size_of_an_object_that_grew(old, start_server):
    files = {"a b+%é": b"1", "empty": b"", "in/.a": b"1", "in/.b": b"1", "in/gone": b"1", "same": b"1"}
    for key, body in files.items():
        old.put(key, body)
    here = Attached(start_server(environ=with_origins(old=old.origin())), "photos").attach("old")

    def sizes(**query):
        return {each["Key"]: each["Size"] for each in here.s3.list_objects_v2(Bucket="photos", **query)["Contents"]}

    old.delete("in/gone")
    for key in ("a b+%é", "empty", "in/.b"):
        old.put(key, b"longer")
    assert sizes(Prefix="in/.") == {"in/.a": 1, "in/.b": 6}
    assert [each["Size"] for each in here.s3.list_object_versions(Bucket="photos", Prefix="e")["Versions"]] == [6]
    expected = {"a b+%é": 6, "empty": 6, "in/.a": 1, "in/.b": 6, "in/gone": 1, "same": 1}
    assert sizes() == expected
    old.proxy.go_away()
    assert sizes() == expected


@on(*SERVICES)
def test_sizes_are_found_among_many_other_keys(old, monkeypatch):
    monkeypatch.setattr(remote, "SIZES_KEYS_MAX", 10)
    monkeypatch.setattr(remote, "SIZES_SPARE_ENTRIES", 3)
    sizes = {f"{folder}{number:02}": number + 1 for folder in ("a", "b/", "c") for number in range(30)}
    for key, size in sizes.items():
        old.put(f"top/{key}", bytes(size))
    source, keys = old.source(prefix="top/"), sorted(sizes)
    for wanted in (keys[::7], [key for key in keys if "/" not in key], keys[-1:]):
        assert source.sizes_of(sorted([*wanted, "b/gone"])) == {key: sizes[key] for key in wanted}
    before = old.proxy.count()
    assert source.sizes_of(keys[60:]) == {key: sizes[key] for key in keys[60:]}
    assert old.proxy.count() - before == 3


@on("bleepstore")
def test_a_listing_of_copies_does_not_ask_the_service(old, start_server):
    old.put("thing")
    here = Attached(start_server(environ=with_origins(old=old.origin())), "photos").attach("old", copy="all")
    here.wait_for(lambda status: status["uncopied"] == 0)
    before = old.proxy.count()
    assert here.keys() == ["thing"]
    assert old.proxy.count() == before


@on("minio")
def test_an_address_that_comes_to_mean_this_very_store(old, start_server):
    old.put("thing")
    server = start_server(environ=with_origins(old=old.origin()))
    here = Attached(server, old.name).attach("old")
    former, old.proxy.upstream = old.proxy.upstream, ("127.0.0.1", server.port)
    assert here.error("get_object", Key="thing").startswith("ServiceUnavailable")
    assert "is this very store" in here.refusal("take-over")
    old.proxy.upstream = former
    here.assert_serves({"thing": b"x"})


def test_a_cached_response_does_not_hide_this_very_store(server, s3, bucket):
    s3.put_object(Bucket=bucket, Key="thing", Body=b"x")
    s3.head_object(Bucket=bucket, Key="thing")
    store_id = s3.list_buckets()["ResponseMetadata"]["HTTPHeaders"]["x-bleepstore-store"]
    reader = boto_client(server.endpoint, server.access_key, server.secret_key)
    reader.meta.events.register(
        "before-sign", lambda request, **_: request.headers.add_header("x-bleepstore-reader", store_id)
    )
    with pytest.raises(reader.exceptions.ClientError, match="409"):
        reader.head_object(Bucket=bucket, Key="thing")
