"""Nothing comes back from the trash more public than it was, unless the caller says so."""

import json

import pytest

from bleepstore.core.trash import settings
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Versioning
from bleepstore.history.jobs import Kind
from tests.api.history.workbench import outcomes


def statement(pattern="*", effect="Allow", **more):
    resource = f"arn:aws:s3:::bucket-0/{pattern}"
    return {"Effect": effect, "Principal": "*", "Action": "s3:GetObject", "Resource": resource, **more}


ALL = statement()
LINKED = statement(Condition={"StringLike": {"aws:Referer": "https://example.com/*"}})
ONLY_TLS = statement(effect="Deny", Condition={"Bool": {"aws:SecureTransport": "false"}})


def set_policy(bench, *statements):
    text = json.dumps({"Version": "2012-10-17", "Statement": statements}) if statements else None
    bench.metadata.put_document(bench.bucket, "policy", text, new_op_id())


@pytest.mark.parametrize(
    ("then", "now", "returns"),
    [
        ([], [ALL], False),
        ([], [LINKED], False),
        ([], [statement("other/*")], True),
        ([], [ALL, statement("k", "Deny")], True),
        ([statement("other/*")], [ALL], False),
        ([ALL, statement("k", "Deny")], [ALL], False),
        ([LINKED], [ALL], False),
        ([LINKED], [LINKED], True),
        ([ALL, ONLY_TLS], [ALL, ONLY_TLS], True),
        ([statement("k")], [ALL], True),
        ([ALL], [LINKED], True),
        ([LINKED], [], True),
    ],
)
def test_a_restore_skips_what_more_of_the_public_could_read(bench, then, now, returns):
    set_policy(bench, *then)
    bench.put("k", b"x")
    bench.delete("k")
    set_policy(bench, *now)
    assert outcomes(bench.restore()) == {"undeleted" if returns else "private": 1}
    assert list(bench.objects()) == ["k"] * returns


@pytest.mark.parametrize("kind", [Kind.RESTORE, Kind.REWIND])
def test_a_private_file_is_named_and_comes_back_only_on_request(bench, kind):
    for key in (".env", "index.html"):
        bench.put(key, b"x")
    at_ms = bench.tick()
    bench.delete(".env")
    set_policy(bench, ALL)
    bench.delete("index.html")
    job = bench.run(kind, at_ms=at_ms)
    assert [(each.key, each.outcome) for each in job.progress.examples] == [
        (".env", "private"),
        ("index.html", "undeleted"),
    ]
    assert list(bench.objects()) == ["index.html"]
    bench.run(kind, at_ms=at_ms, publishes=True)
    assert list(bench.objects()) == [".env", "index.html"]


@pytest.mark.parametrize("action", ["s3:GetObject", "s3:GetObject*"])
def test_a_rewind_publishes_an_old_version_only_on_request_or_if_it_is_public_already(bench, action):
    bench.set_versioning(Versioning.ENABLED)
    for key in ("public/deleted", "public/replaced", "other"):
        bench.put(key, b"secret")
    at_ms = bench.tick()
    bench.delete("public/deleted")
    bench.put("public/replaced", b"harmless")
    bench.delete("other")
    set_policy(bench, statement("public/*", Action=action))
    if action == "s3:GetObject":
        assert outcomes(bench.run(Kind.REWIND, at_ms=at_ms)) == {"private": 2, "undeleted": 1}
        assert list(bench.objects()) == ["other", "public/replaced"]
    assert outcomes(bench.run(Kind.REWIND, at_ms=at_ms, publishes=action == "s3:GetObject"))["restored"] == 1
    assert list(bench.objects()) == ["other", "public/deleted", "public/replaced"]


def test_a_rewind_that_skips_keys_deletes_none(bench):
    bench.put("a.html", b"page")
    at_ms = bench.tick()
    bench.rename("a.html", "b.html")
    set_policy(bench, ALL)
    job = bench.finish(bench.submit(Kind.REWIND, at_ms=at_ms, deletes=True))
    assert ("add --publish" in job.error, list(bench.objects())) == (True, ["b.html"])
    bench.run(Kind.REWIND, at_ms=at_ms, deletes=True, publishes=True)
    assert list(bench.objects()) == ["a.html"]


def test_an_old_version_in_a_public_bucket_was_not_public(bench):
    bench.set_versioning(Versioning.ENABLED)
    secret, at_ms = bench.put("k", b"secret"), bench.tick()
    bench.put("k", b"harmless")
    set_policy(bench, ALL)
    bench.delete("k", secret)
    settings.turn_off(bench.store, bench.pair)
    assert outcomes(bench.restore(at_ms, overwrites=True)) == {"private": 1}
