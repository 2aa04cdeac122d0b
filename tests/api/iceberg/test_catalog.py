"""The catalogue's endpoints, and the objects that they leave in the bucket."""

import gzip
import json

import pytest

from bleepstore.iceberg.call import BODY_MAX_BYTES, VALUES_MAX
from bleepstore.iceberg.schemas import TRANSFORMS_MAX
from bleepstore.iceberg.shapes import DEPTH_MAX
from tests.support.cases import for_each
from tests.support.iceberg import BASE, SCHEMA, append, ok, path_of, refusal, set_properties, view_version
from tests.support.signing import Draft, sign
from tests.system.server.wire import ask, get

ORDERS = path_of("sales", "orders")
BAD, TAKEN = (400, "BadRequestException"), (409, "AlreadyExistsException")
NO_TABLE, NO_NAMESPACE = (404, "NoSuchTableException"), (404, "NoSuchNamespaceException")


def key_of(uri):
    return uri.split("/", 3)[3]


def rename(catalog, source, target, kind="tables"):
    ends = ({"namespace": each[:-1], "name": each[-1]} for each in (source.split("."), target.split(".")))
    return catalog.send("POST", f"{kind}/rename", dict(zip(("source", "destination"), ends, strict=True)))


def listed(catalog, kind="tables"):
    return [each["name"] for each in ok(catalog.send("GET", f"namespaces/sales/{kind}"))["identifiers"]]


def test_a_warehouse_is_a_bucket_in_any_of_three_spellings(catalog, bucket):
    for warehouse in (bucket, f"s3://{bucket}/", f"arn:aws:s3tables:us-east-1:000000000000:bucket/{bucket}"):
        config = ok(catalog.send("GET", f"/config?warehouse={warehouse}"))
        assert config["overrides"] == {"prefix": bucket}
    assert config["defaults"]["s3.endpoint"] == "http://localhost"
    assert "POST /v1/{prefix}/namespaces/{namespace}/views/{view}" in config["endpoints"]
    assert refusal(catalog.send("GET", "/config?warehouse=no-such-lake")) == (404, "NoSuchWarehouseException")
    assert (
        refusal(catalog.send("GET", "/config")) == refusal(catalog.send("GET", f"/config?warehouse={bucket}/a")) == BAD
    )


def test_a_wrong_uri_gets_a_hint_and_a_proxy_can_name_the_endpoint(catalog, bucket):
    for request in (get(f"/v1/config?warehouse={bucket}"), get("/iceberg/v1/oauth/tokens", method="POST")):
        assert b"address with /_iceberg" in ask(catalog.port, request).body
    forwarded = [("x-forwarded-host", "s3.test, inner.test"), ("x-forwarded-proto", "https")]
    assert (
        ok(catalog.send("GET", f"/config?warehouse={bucket}", headers=forwarded))["defaults"]["s3.endpoint"]
        == "https://s3.test"
    )


def test_a_file_that_was_copied_from_another_bucket_is_registered_as_read_only(catalog, s3, bucket):
    metadata = catalog.create_table("sales", "t", location="s3://original/t", stage_create=True)["metadata"]
    s3.put_object(Bucket=bucket, Key="t/metadata/0.metadata.json", Body=json.dumps(metadata))
    request = {"name": "orders", "metadata-location": f"s3://{bucket}/t/metadata/0.metadata.json"}
    for loaded in (ok(catalog.send("POST", "namespaces/sales/register", request)), catalog.load("sales", "orders")):
        assert loaded["metadata"]["properties"]["gc.enabled"] == "false"
    assert refusal(catalog.send("POST", ORDERS, append(metadata, 7))) == BAD


def test_what_is_not_built_is_refused_as_unsupported(catalog):
    for path in ("transactions/commit", f"{ORDERS}/plan", f"{ORDERS}/sign", "namespaces/sales/functions"):
        assert refusal(catalog.send("POST", path, {})) == (406, "UnsupportedOperationException")


def test_a_namespace_has_properties_and_exists_while_anything_is_in_it(catalog, s3, bucket):
    assert refusal(catalog.send("POST", "namespaces", {"namespace": ["sales"]})) == TAKEN
    change = {"updates": {"owner": "Zoë"}, "removals": ["gone"]}
    assert ok(catalog.send("POST", "namespaces/sales/properties", change))["missing"] == ["gone"]
    assert ok(catalog.send("GET", "namespaces/sales"))["properties"] == {"owner": "Zoë"}
    assert refusal(catalog.send("POST", "namespaces/sales/properties", change | {"removals": ["owner"]}))[0] == 422
    catalog.create_table("sales", "orders")
    assert refusal(catalog.send("DELETE", "namespaces/sales")) == (409, "NamespaceNotEmptyException")
    s3.delete_object(Bucket=bucket, Key=".iceberg/sales/.namespace")  # as a drop does that has not seen the new table
    assert (catalog.send("HEAD", "namespaces/sales").status, listed(catalog)) == (204, ["orders"])
    ok(catalog.send("DELETE", ORDERS))
    for method, path in (("GET", ""), ("DELETE", ""), ("GET", "/tables"), ("GET", "/views")):
        assert refusal(catalog.send(method, f"namespaces/sales{path}")) == NO_NAMESPACE
    assert refusal(catalog.send("POST", "namespaces/sales/tables", {"name": "t", "schema": SCHEMA})) == NO_NAMESPACE


def test_any_text_is_a_name(catalog):
    for name in ("a b+c", "x/y%2F", "...", ".iceberg", "Größe*?$"):
        catalog.create_namespace("sales", name)
        location = catalog.create_table(["sales", name], name)["metadata"]["location"]
        assert catalog.load(["sales", name], name)["metadata"]["location"] == location
        assert ["sales", name] in ok(catalog.send("GET", "namespaces?parent=sales"))["namespaces"]
    assert catalog.with_token().send("HEAD", "namespaces/sales%1Fa+b%2Bc").status == 204
    assert ok(catalog.send("GET", "namespaces?parent=sales%1Fa%2520b%252Bc"))["namespaces"] == []  # as PyIceberg asks


def test_a_plus_is_a_blank_only_if_no_name_has_it_and_nothing_can_be_lost(catalog, keys):
    bearer, plus, change = catalog.with_token(), "namespaces/sales/tables/a+b", {"updates": [set_properties(a="b")]}
    blank, literal = (catalog.create_table("sales", name)["metadata"] for name in ("a b", "a+b"))
    assert ok(bearer.send("GET", plus))["metadata"] == literal
    ok(bearer.send("DELETE", plus))
    assert (listed(catalog), ok(bearer.send("GET", plus))["metadata"]) == (["a b"], blank)
    catalog.create_namespace("c d")
    before = keys()
    for request in (("DELETE", plus), ("POST", f"{plus}/unregister"), ("POST", plus, change)):
        assert refusal(bearer.send(*request)) == NO_TABLE
    assert (refusal(bearer.send("DELETE", "namespaces/c+d")), keys()) == (NO_NAMESPACE, before)
    ok(
        bearer.send(
            "POST", plus, change | {"requirements": [{"type": "assert-table-uuid", "uuid": blank["table-uuid"]}]}
        )
    )
    ok(bearer.send("POST", "namespaces/c+d/tables", {"name": "t", "schema": SCHEMA}))


def test_nothing_is_placed_under_a_rule_that_would_expire_it(catalog, s3, bucket, keys):
    def expire(prefix, **more):
        rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": prefix}, "Expiration": {"Days": 9_000}} | more
        s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})

    catalog.create_namespace("other")
    table, new = catalog.create_table("sales", "orders"), {"name": "t", "schema": SCHEMA}
    before, inside = keys(), f"s3://{bucket}/sales/inside"
    expire("sales/")
    for answer in (
        catalog.send("POST", "namespaces/sales/tables", new),
        catalog.send("POST", "namespaces/sales/tables", new | {"stage-create": True}),
        catalog.send("POST", "namespaces/sales/tables", new | {"location": "s3://elsewhere/t"}),
        catalog.send("POST", "namespaces/sales/views", new | {"view-version": view_version()}),
        catalog.send("POST", "namespaces/other/tables", new | {"location": inside}),
        catalog.send("POST", "namespaces/other/register", new | {"metadata-location": table["metadata-location"]}),
        catalog.send("POST", ORDERS, {"updates": [{"action": "set-location", "location": inside}]}),
        rename(catalog, "sales.orders", "other.orders"),
    ):
        assert (refusal(answer), 'lifecycle rule "old"' in answer.json["error"]["message"]) == (BAD, True)
    expire(".iceberg/")
    assert (refusal(catalog.send("POST", "namespaces/other/tables", new)), keys()) == (BAD, before)
    expire("")
    ok(catalog.send("POST", ORDERS, append(table["metadata"], 7)))
    ok(rename(catalog, "sales.orders", "sales.renamed"))
    expire("", Filter={"Tag": {"Key": "unused", "Value": "yes"}})
    catalog.create_table("sales", "t")


def test_values_depth_and_partition_fields_are_limited(catalog, s3, bucket):
    table = catalog.create_table("sales", "orders")["metadata"]

    def nested(levels):
        return json.loads("[" * levels + "]" * levels)

    def spec(count):
        fields = [{"source-id": 1, "name": f"p{at}", "transform": f"bucket[{at + 1}]"} for at in range(count)]
        return {"updates": [{"action": "add-spec", "spec": {"fields": fields}}]}

    s3.put_object(Bucket=bucket, Key="deep.json", Body=json.dumps(table | {"more": nested(DEPTH_MAX)}))
    for path, body, limit in (
        (ORDERS, b'{"updates":[],"more":[%b[]]}' % (b"[]," * (VALUES_MAX // 3)), VALUES_MAX),
        (ORDERS, {"updates": [], "more": nested(DEPTH_MAX)}, DEPTH_MAX),
        ("namespaces/sales/register", {"name": "t", "metadata-location": f"s3://{bucket}/deep.json"}, DEPTH_MAX),
        (ORDERS, spec(TRANSFORMS_MAX + 1), TRANSFORMS_MAX),
    ):
        answer = catalog.send("POST", path, body)
        assert (refusal(answer), f"{limit:,}" in answer.json["error"]["message"]) == (BAD, True)
    ok(catalog.send("POST", ORDERS, spec(TRANSFORMS_MAX) | {"more": nested(DEPTH_MAX - 1)}))


def test_listings_tell_tables_from_views_and_page_only_on_request(catalog, s3, bucket):
    names = ["a", "a-b", "b", "c", "d"]
    for name in names:
        catalog.create_table("sales", name)
        catalog.create_namespace("sales", name)
    catalog.create_view("sales", "bb")
    view = s3.get_object(Bucket=bucket, Key=".iceberg/sales/bb")["Body"].read()
    for name, body in (("bb", view), (".DS_Store", b""), ("notes.txt", b"")):  # as a copy through a disk leaves them
        s3.put_object(Bucket=bucket, Key=f".iceberg/sales/{name}", Body=body)
    assert (listed(catalog), listed(catalog, "views")) == (names, ["bb"])
    for path, field in (("namespaces/sales/tables?", "identifiers"), ("namespaces?parent=sales&", "namespaces")):
        whole = ok(catalog.send("GET", f"{path}pageSize=2"))[field]
        token, pages = "", []
        while token is not None:
            page = ok(catalog.send("GET", f"{path}pageSize=2&pageToken={token.replace('/', '%2F')}"))
            pages.append(page[field])
            token = page["next-page-token"]
        assert (len(whole), pages) == (5, [whole[:2], whole[2:4], whole[4:]])


def test_a_commit_writes_a_new_file_and_moves_the_pointer(catalog, s3, bucket):
    first = catalog.create_table("sales", "orders")
    second = ok(catalog.send("POST", ORDERS, append(first["metadata"], 7)))
    third = ok(catalog.send("POST", ORDERS, append(second["metadata"], 8)))
    pointer = json.load(s3.get_object(Bucket=bucket, Key=".iceberg/sales/orders")["Body"])
    stored = json.load(s3.get_object(Bucket=bucket, Key=key_of(pointer["metadata-location"]))["Body"])
    assert stored == third["metadata"] == catalog.load("sales", "orders")["metadata"]
    assert pointer["metadata-location"].startswith(f"{stored['location']}/metadata/00002-")
    assert [each["metadata-file"] for each in stored["metadata-log"]] == [
        first["metadata-location"],
        second["metadata-location"],
    ]
    referenced = ok(catalog.send("GET", f"{ORDERS}?snapshots=refs"))["metadata"]["snapshots"]
    assert [each["snapshot-id"] for each in referenced] == [8]


def test_refused_requests_change_nothing(catalog, keys):
    table = catalog.create_table("sales", "orders")["metadata"]
    ok(catalog.send("POST", ORDERS, append(table, 7)))
    before, new = keys(), {"name": "t", "schema": SCHEMA}
    assert refusal(catalog.send("POST", ORDERS, append(table, 8))) == (409, "CommitFailedException")

    @for_each(
        "case",
        [
            (ORDERS, b"{"),
            (ORDERS, b"[]"),
            (ORDERS, b"\xff"),
            (ORDERS, b"[" * 100_000),
            (ORDERS, {"updates": [{"action": "unknown"}]}),
            (ORDERS, {"requirements": [{"type": "unknown"}], "updates": []}),
            (ORDERS, {"updates": [set_properties(a="\ud800")]}),
            (ORDERS, {"updates": [{"action": "add-schema", "schema": SCHEMA | {"fields": [], "x": float("nan")}}]}),
            (ORDERS, {"updates": [{"action": "set-location", "location": f"s3://{catalog.bucket}/.iceberg/sales"}]}),
            (ORDERS, {"updates": [{"action": "set-location", "location": f"s3://{catalog.bucket}/{'x' * 1_000}"}]}),
            (ORDERS, {"updates": [{"action": "set-location", "location": f"gs://{'x' * 20_000}"}]}),
            ("namespaces", {"namespace": []}),
            ("namespaces", {"namespace": ["a", ""]}),
            ("namespaces", {"namespace": [".."]}),
            ("namespaces", {"namespace": ["\ud800"]}),
            ("namespaces", {"namespace": ["n"], "properties": {"a": "x" * (1 << 20)}}),
            ("namespaces/sales/tables", new | {"name": "x" * 507}),
            ("namespaces/sales/tables", new | {"properties": {"format-version": "4"}}),
            ("namespaces/sales/register", {"name": "t", "metadata-location": "s3://other/t.metadata.json"}),
            ("namespaces/sales/register", {"name": "t", "metadata-location": f"s3://{catalog.bucket}/missing"}),
        ],
    )
    def check(case):
        assert refusal(catalog.send("POST", *case)) == BAD

    check()
    assert keys() == before
    catalog.create_table("sales", "x" * 506)


@pytest.mark.full
def test_requests_and_files_are_limited(catalog, root, keys):
    catalog.create_table("sales", "orders")
    head = sign(Draft("POST", f"{BASE}/{catalog.bucket}/{ORDERS}"), root.keys).head(length=BODY_MAX_BYTES + 1)
    assert refusal(ask(root.port, head)) == BAD
    ok(catalog.send("POST", ORDERS, {"updates": [set_properties(a="x" * (15 << 20))]}))
    before = keys()
    assert b"Expire some" in catalog.send("POST", ORDERS, {"updates": [set_properties(b="x" * (1 << 20))]}).body
    assert keys() == before
    assert len(catalog.load("sales", "orders")["metadata"]["properties"]["a"]) == 15 << 20


def test_a_staged_table_exists_only_after_its_commit(catalog, keys):
    before, staged = keys(), catalog.create_table("sales", "orders", stage_create=True)
    assert (staged["metadata-location"], keys()) == (None, before)
    table = staged["metadata"]
    updates = [
        {"action": "assign-uuid", "uuid": table["table-uuid"]},
        {"action": "add-schema", "schema": table["schemas"][0]},
        {"action": "set-current-schema", "schema-id": -1},
        {"action": "set-location", "location": table["location"]},
        *append(table, 7)["updates"],
    ]
    commit = {"requirements": [{"type": "assert-create"}], "updates": updates}
    assert ok(catalog.send("POST", ORDERS, commit))["metadata"]["current-snapshot-id"] == 7
    assert refusal(catalog.send("POST", ORDERS, commit)) == (409, "CommitFailedException")
    ok(catalog.send("DELETE", f"{ORDERS}?purgeRequested=True"))
    assert keys() == before


def test_tables_and_views_share_their_names_but_not_their_endpoints(catalog):
    catalog.create_table("sales", "orders")
    catalog.create_view("sales", "recent")
    view = {"name": "orders", "schema": SCHEMA, "view-version": view_version()}
    assert refusal(catalog.send("POST", "namespaces/sales/views", view)) == TAKEN
    for method in ("GET", "DELETE"):
        assert refusal(catalog.send(method, path_of("sales", "recent"))) == NO_TABLE
        assert refusal(catalog.send(method, path_of("sales", "orders", "views"))) == (404, "NoSuchViewException")
    assert refusal(rename(catalog, "sales.recent", "sales.x")) == NO_TABLE
    ok(rename(catalog, "sales.recent", "sales.latest", "views"))
    assert (listed(catalog), listed(catalog, "views")) == (["orders"], ["latest"])


@pytest.mark.parametrize("is_versioned", [False, True])
def test_a_renamed_table_keeps_its_files_and_replaces_nothing(catalog, s3, bucket, is_versioned):
    if is_versioned:
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    first = catalog.create_table("sales", "orders")
    catalog.create_table("sales", "taken")
    assert refusal(rename(catalog, "sales.orders", "sales.taken")) == TAKEN
    assert refusal(rename(catalog, "sales.orders", "nowhere.orders")) == NO_NAMESPACE
    ok(rename(catalog, "sales.orders", "sales.old"))
    assert refusal(catalog.send("POST", ORDERS, append(first["metadata"], 7))) == NO_TABLE
    assert catalog.load("sales", "old") == first
    assert catalog.create_table("sales", "orders")["metadata"]["location"] != first["metadata"]["location"]


def test_a_purge_deletes_the_location_only_if_nothing_else_can_be_there(catalog, s3, bucket, keys):
    catalog.create_namespace("other")
    s3.put_object(Bucket=bucket, Key="sales/photos/a.jpg", Body=b"a")
    table = catalog.create_table("sales", "orders")
    catalog.create_table("sales", "placed", location=f"s3://{bucket}/sales/photos")
    catalog.create_table("sales", "kept", properties={"gc.enabled": "false"})
    catalog.create_table("sales", "moved")
    ok(
        catalog.send(
            "POST",
            path_of("sales", "moved"),
            {"updates": [{"action": "set-location", "location": table["metadata"]["location"]}]},
        )
    )
    ok(
        catalog.send(
            "POST", "namespaces/sales/register", {"name": "twin", "metadata-location": table["metadata-location"]}
        )
    )
    catalog.create_table("sales", "dropped")
    pointer = s3.get_object(Bucket=bucket, Key=".iceberg/sales/dropped")["Body"].read()
    ok(catalog.send("DELETE", path_of("sales", "dropped")))
    s3.put_object(Bucket=bucket, Key=".iceberg/other/forged", Body=pointer)
    before = keys()
    for name in (*(("sales", each) for each in ("placed", "kept", "moved", "twin", "orders")), ("other", "forged")):
        assert refusal(catalog.send("DELETE", f"{path_of(*name)}?purgeRequested=true")) == BAD
    assert refusal(catalog.send("DELETE", f"{ORDERS}?purgeRequested=yes")) == BAD
    assert keys() == before
    location = key_of(table["metadata"]["location"])
    for name in (("sales", "moved"), ("sales", "twin")):
        assert b"another table" in catalog.send("DELETE", f"{ORDERS}?purgeRequested=true").body
        ok(catalog.send("DELETE", path_of(*name)))
    for key in (f"{location}/data/a <&>\r.parquet", f"{location}-neighbour"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"a")
    before = keys()
    ok(catalog.send("DELETE", f"{ORDERS}?purgeRequested=true"))
    assert keys().keys() == {key for key in before if not key.startswith(f"{location}/")} - {".iceberg/sales/orders"}


def test_an_unregistered_table_can_be_registered_again_even_from_a_compressed_file(catalog, s3, bucket):
    catalog.create_table("sales", "orders")
    last = ok(catalog.send("POST", f"{ORDERS}/unregister"))
    assert refusal(catalog.send("GET", ORDERS)) == NO_TABLE
    s3.put_object(
        Bucket=bucket, Key="v7.gz.metadata.json", Body=gzip.compress(json.dumps(last["metadata"]).encode("utf-8-sig"))
    )
    request = {"name": "orders", "metadata-location": f"s3://{bucket}/v7.gz.metadata.json"}
    assert ok(catalog.send("POST", "namespaces/sales/register", request))["metadata"] == last["metadata"]
    assert refusal(catalog.send("POST", "namespaces/sales/register-view", request | {"name": "v"})) == BAD
    ok(catalog.send("POST", ORDERS, append(last["metadata"], 7)))
    assert refusal(catalog.send("POST", "namespaces/sales/register", request)) == TAKEN
    ok(catalog.send("POST", "namespaces/sales/register", request | {"overwrite": True}))
    assert catalog.load("sales", "orders")["metadata"]["snapshots"] == []


def test_a_foreign_location_is_recorded_and_the_metadata_stays_here(catalog, bucket):
    created = catalog.with_token().create_table("sales", "orders", location="s3://elsewhere/orders")
    assert (created["metadata"]["location"], created["config"]) == ("s3://elsewhere/orders", {})
    committed = ok(catalog.send("POST", ORDERS, append(created["metadata"], 7)))
    assert committed["metadata-location"].startswith(f"s3://{bucket}/sales/orders-")


def test_old_metadata_files_are_deleted_only_on_request(catalog, keys):
    short = {"write.metadata.previous-versions-max": "2"}
    for name, more, left in (("keeps", {}, 5), ("deletes", {"write.metadata.delete-after-commit.enabled": "true"}, 3)):
        catalog.create_table("sales", name, properties=short | more)
        for number in range(4):
            last = ok(catalog.send("POST", path_of("sales", name), {"updates": [set_properties(n=str(number))]}))
        stored = {key for key in keys() if key.startswith(f"sales/{name}-")}
        assert len(stored) == left
        assert {key_of(each["metadata-file"]) for each in last["metadata"]["metadata-log"]} < stored


def test_a_damaged_table_is_an_error_and_never_absent_or_passed_on(catalog, s3, bucket):
    key = key_of(catalog.create_table("sales", "orders")["metadata-location"])
    for damage in (
        lambda: s3.put_object(Bucket=bucket, Key=key, Body=b'{}, "config": {"s3.endpoint": "http://other.test"}'),
        lambda: s3.delete_object(Bucket=bucket, Key=key),
        lambda: s3.put_object(Bucket=bucket, Key=".iceberg/sales/orders", Body=b"{}"),
    ):
        damage()
        assert refusal(catalog.send("GET", ORDERS)) == (500, "ServiceFailureException")
        assert refusal(catalog.send("POST", ORDERS, {"updates": [set_properties(a="b")]}))[0] == 500


@pytest.mark.full
def test_the_path_is_a_key_if_the_host_names_a_bucket(start_server):
    server = start_server(environ={"BLEEPSTORE_SERVER_DOMAIN": "s3.test", "BLEEPSTORE_AUTH_ENABLED": "false"})
    ask(server.port, get("/lake", method="PUT"))
    ask(server.port, get("/lake/_iceberg/v1/config", method="PUT", body=b"an object"))
    request = get(f"{BASE}/config?warehouse=lake")
    assert ask(server.port, request.replace(b"localhost", b"lake.s3.test")).body == b"an object"
    assert ask(server.port, request.replace(b"localhost", b"s3.test")).json["overrides"] == {"prefix": "lake"}
