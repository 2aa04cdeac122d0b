"""S-07: Tests that signing, authorisation and storage interpret a request target identically, however it is encoded.

tests/system/mutants/test_security_mutants.py shows that these tests can fail.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest

from bleepstore.s3.routing.subresources import OBJECT_SUBRESOURCES
from tests.api.security.auth_matrix import Scene
from tests.api.security.conftest import user_keys
from tests.api.security.name_check import body_of, fresh_bucket
from tests.api.security.odd_names import escaped_whole
from tests.api.security.spelling_checks import check_spellings, store_spelled
from tests.conftest import StartServer
from tests.support.exchange import exchange
from tests.support.inventory import inventory
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, Sign, presign, sign
from tests.system.server.wire import Answer


@pytest.fixture
def stored(guarded: RunningServer, client: Any) -> str:
    return store_spelled(guarded, client)


@pytest.mark.full
@pytest.mark.parametrize("by", [sign, pytest.param(presign, marks=pytest.mark.full)])
def test_signature_is_valid_for_every_encoding_of_its_key_and_for_no_other_key(
    scene: Scene, stored: str, by: Sign
) -> None:
    """S-07: Each spelling is sent with the signature of every spelling."""
    check_spellings(scene, stored, by)


@pytest.mark.ci
def test_subresource_is_recognised_in_every_encoding(scene: Scene, client: Any) -> None:
    """S-07: A request that is signed for a sub-resource never runs the operation on the object itself."""
    client.put_object(Bucket=scene.bucket, Key="kept", Body=b"kept", Tagging="a=b")
    before = inventory(client, scene.bucket)
    spellings = [each for name in sorted(OBJECT_SUBRESOURCES - {"uploads", "tagging"}) for each in _spelled(name)]
    drafts = [
        Draft(method, f"/{scene.bucket}/kept?{spelling}", body=b"overwritten" if method == "PUT" else b"")
        for spelling in spellings
        for method in ("PUT", "DELETE", "POST")
    ]
    for draft, answer in zip(drafts, _ask(scene, drafts), strict=True):
        assert answer.status >= 400 or answer.status == 204, f"{draft.method} {draft.target}: {answer.status}"
    assert inventory(client, scene.bucket) == before
    for spelling in _spelled("tagging"):
        client.put_object_tagging(Bucket=scene.bucket, Key="kept", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
        (answer,) = _ask(scene, [Draft("DELETE", f"/{scene.bucket}/kept?{spelling}")])
        assert answer.status == 204
        assert client.get_object_tagging(Bucket=scene.bucket, Key="kept")["TagSet"] == []
    assert inventory(client, scene.bucket) == before


def test_write_with_a_subresource_lookalike_is_rejected(scene: Scene, client: Any) -> None:
    """S-07: The variants use a different case, a semicolon, double escaping, or repetition with a different value."""
    before = inventory(client, scene.bucket)
    queries = (
        "ACL",
        "Tagging",
        "acl;x",
        "x;acl",
        "acl%3D",
        "%2561cl",
        "acl%26x",
        "acl+",
        "acl%00",
        "tagging%20",
        "?acl",
        "acl?",
    )
    methods = ("PUT", "DELETE")
    drafts = [Draft(method, f"/{scene.bucket}/there?{query}", body=b"") for query in queries for method in methods]
    for draft, answer in zip(drafts, _ask(scene, drafts), strict=True):
        assert (answer.status, answer.code) == (400, "InvalidArgument"), f"{draft.method} {draft.target}"
    assert inventory(client, scene.bucket) == before


def test_plus_is_literal_in_a_path_and_a_space_in_a_query(scene: Scene, client: Any) -> None:
    """S-07."""
    for key in ("p+q", "p q"):
        client.put_object(Bucket=scene.bucket, Key=key, Body=body_of(key))
    queries = {"p+q": "p q", "p%20q": "p q", "p%2Bq": "p+q", "p%2520q": None, "p%252Bq": None}
    drafts = [Draft("GET", f"/{scene.bucket}?list-type=2&prefix={text}") for text in queries]
    for (text, expected), answer in zip(queries.items(), _ask(scene, drafts), strict=True):
        assert answer.status == 200, text
        assert [key for key in ("p+q", "p q") if f"<Key>{key}</Key>".encode() in answer.body] == (
            [] if expected is None else [expected]
        ), text
    paths = {"p+q": "p+q", "p%2Bq": "p+q", "p%20q": "p q"}
    answers = _ask(scene, [Draft("GET", f"/{scene.bucket}/{path}") for path in paths])
    assert [answer.body for answer in answers] == [body_of(key) for key in paths.values()]


def test_authority_of_an_absolute_request_target_is_ignored(scene: Scene) -> None:
    """S-07: The authority in an absolute request target is ignored."""
    for authority in (
        "localhost",
        "localhost:1",
        "elsewhere.example",
        "user:word@localhost",
        "[::1]",
        "there.s3.example",
    ):
        for scheme in ("http", "HTTPS"):
            signed = sign(Draft("GET", f"/{scene.bucket}/there"), scene.keys)
            signed.path = f"{scheme}://{authority}/{scene.bucket}/there"
            (answer,) = exchange(scene.port, [("GET", signed.wire())])
            assert (answer.status, answer.body) == (200, b"as it was"), signed.path
    for target in ("ftp://localhost/x", "//", "http:/x", "x", "?x", "http://", "http:///", "http://?x", "*"):
        signed = sign(Draft("GET", "/"), scene.keys)
        signed.path = target
        (answer,) = exchange(scene.port, [("GET", signed.wire())])
        assert answer.status in (400, 403), target


@pytest.mark.ci
def test_the_bucket_of_a_virtual_host_comes_from_the_signed_host_alone(start_server: StartServer) -> None:
    """S-07: Neither the path nor the authority of an absolute target can select a different bucket."""
    server = start_server("--server.domain", "s3.example", workers=1)
    client = server.client()
    for bucket in ("alpha", "beta"):
        client.create_bucket(Bucket=bucket)
        client.put_object(Bucket=bucket, Key="k", Body=f"of {bucket}".encode())
    client.put_object(Bucket="alpha", Key="beta/k", Body=b"below alpha")
    cases = {
        ("alpha.s3.example", "/k"): b"of alpha",
        ("ALPHA.S3.Example", "/k"): b"of alpha",
        ("alpha.s3.example:80", "/k"): b"of alpha",
        ("alpha.s3.example", "/beta/k"): b"below alpha",
        ("alpha.s3.example", "http://beta.s3.example/k"): b"of alpha",
        ("s3.example", "http://beta.s3.example/alpha/k"): b"of alpha",
        ("s3.example", "/beta/k"): b"of beta",
        ("127.0.0.1", "/beta/k"): b"of beta",
        ("alpha.s3.example.", "/beta/k"): b"of beta",
        ("xs3.example", "/beta/k"): b"of beta",
    }
    keys = Keys(server.access_key, server.secret_key)
    for (host, target), expected in cases.items():
        path = "/" + target.partition("://")[2].partition("/")[2] if "://" in target else target
        signed = sign(Draft("GET", path, host=host), keys)
        signed.path = target
        (answer,) = exchange(server.port, [("GET", signed.wire())])
        assert (answer.status, answer.body) == (200, expected), (host, target)
        signed.headers[0] = ("Host", "beta.s3.example")
        (answer,) = exchange(server.port, [("GET", signed.wire())])
        assert answer.code == "SignatureDoesNotMatch", (host, target)


def test_no_path_encoding_gives_access_to_another_users_bucket(scene: Scene, client: Any) -> None:
    """S-07: alice has her own bucket, and can neither read nor copy anything from root's bucket."""
    alice = Scene(scene.port, user_keys("alice"), fresh_bucket(client).replace("names", "alice"), "", "")
    (created,) = _ask(alice, [Draft("PUT", f"/{alice.bucket}")])
    assert created.status == 200
    own, other = alice.bucket, f"{scene.bucket}/there"
    paths = [
        f"/{own}/../{other}", f"/{own}/%2e%2e/{other}", f"/{own}%2F..%2F{other}", f"/{own}/..%2f{other}", f"//{other}", f"/./{other}",
        f"/%2F{other}", f"/{own};/../{other}", f"/{other}", f"/{scene.bucket}%2Fthere", f"/{scene.bucket}%00/there",
        f"/{scene.bucket}%20/there", f"/{scene.bucket}./there", f"/{scene.bucket.upper()}/there", f"/{other}?x", f"/{other}%3Fx",
        f"/{escaped_whole(scene.bucket)}/there", f"/{own}\\..\\{other}", f"/{own}?/../../{other}", f"/{own}/x?versionId=../{other}",
    ]  # fmt: skip
    reads = _ask(alice, [Draft("GET", path) for path in paths])
    copies = _ask(alice, [Draft("PUT", f"/{own}/copy", [("x-amz-copy-source", path)]) for path in paths])
    named = _ask(alice, [Draft("PUT", f"/{own}/copy", [("x-amz-copy-source", path[1:])]) for path in paths])
    listed = Draft("GET", f"/{own}?list-type=2")
    for path, *answers in zip(paths, reads, copies, named, strict=True):
        for answer in answers:
            is_own_listing = (
                answer.status == 200 and b"<ListBucketResult" in answer.body and path.startswith(f"/{own}?")
            )
            assert is_own_listing or answer.status in (400, 403, 404), f"{path}: {answer.status}"
            assert b"as it was" not in answer.body
    assert b"<Key>" not in _ask(alice, [listed])[0].body


def _spelled(name: str) -> Iterable[str]:
    return (
        name,
        f"{name}=",
        f"%{ord(name[0]):02x}{name[1:]}",
        escaped_whole(name),
        f"{escaped_whole(name)}=",
        f"&{name}&",
    )


def _ask(scene: Scene, drafts: Iterable[Draft]) -> list[Answer]:
    return exchange(scene.port, [(draft.method, sign(draft, scene.keys).wire()) for draft in drafts])
