"""S-06: Tests odd names in copy sources, XML documents, query parameters and forms.

Each name must mean the same key as it does in the path, or no key at all. tests/system/mutants/test_security_mutants.py shows
that these tests can fail.
"""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any
from urllib.parse import quote

import pytest

from tests.api.security.auth_matrix import Scene
from tests.api.security.copy_source_checks import answers_to, check_copy_sources, store_odd_keys
from tests.api.security.name_check import listed
from tests.api.security.odd_names import KEYS, NO_NAMES, escaped, escaped_whole
from tests.support.inventory import inventory
from tests.support.servers import RunningServer
from tests.support.signing import Draft

pytestmark = pytest.mark.ci

# Characters that an XML 1.0 document cannot contain, even when they are escaped.
NOT_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")


@pytest.fixture
def stored(guarded: RunningServer, client: Any) -> str:
    return store_odd_keys(guarded, client)


@pytest.mark.parametrize("spelling", [escaped, pytest.param(escaped_whole, marks=pytest.mark.full)])
def test_a_copy_source_names_exactly_one_key(
    client: Any, scene: Scene, stored: str, spelling: Callable[[str], str]
) -> None:
    """S-06, S-07: The slash after the bucket name may be escaped too."""
    check_copy_sources(client, scene, stored, spelling)


def test_invalid_or_missing_copy_source_copies_nothing(client: Any, scene: Scene) -> None:
    before = inventory(client, scene.bucket)
    broken = [f"/{scene.bucket}/{name}" for name in NO_NAMES]
    absent = [
        "",
        "/",
        "there",
        f"/{scene.bucket}",
        f"{scene.bucket}/",
        "//there",
        f"//{scene.bucket}/there",
        "/../x/there",
    ]
    absent += [f"http://{scene.host}/{scene.bucket}/there", f"/{scene.bucket}/../{scene.bucket}/there"]
    drafts = [Draft("PUT", f"/{scene.bucket}/copy", [("x-amz-copy-source", source)]) for source in broken + absent]
    for draft, answer in zip(drafts, answers_to(scene, drafts), strict=True):
        assert answer.status in (400, 404), f"{draft.headers}: {answer.status} {answer.code}"
    assert inventory(client, scene.bucket) == before


def test_delete_objects_deletes_exactly_the_listed_key(
    guarded: RunningServer, client: Any, scene: Scene, stored: str
) -> None:
    """S-06: Each key is deleted by a separate request. A key that XML cannot represent deletes nothing."""
    left = set(KEYS)
    for key, answer in zip(KEYS, answers_to(scene, [_deletion(stored, [key]) for key in KEYS]), strict=True):
        if NOT_XML.search(key):
            assert (answer.status, answer.code) == (400, "MalformedXML"), repr(key)
            continue
        assert answer.status == 200, repr(key)
        assert b"<Deleted>" in answer.body, repr(key)
        left.remove(key)
    assert listed(client, stored) == sorted(left, key=str.encode)
    assert left


@pytest.mark.parametrize("prefixes", [KEYS[::8], pytest.param(KEYS, marks=pytest.mark.full)], ids=["some", "all"])
def test_a_prefix_is_compared_byte_by_byte(client: Any, stored: str, prefixes: Sequence[str]) -> None:
    """S-06."""
    for prefix in prefixes:
        expected = sorted((key for key in KEYS if key.startswith(prefix)), key=str.encode)
        assert listed(client, stored, Prefix=prefix) == expected, repr(prefix)
        later = sorted((key for key in KEYS if key.encode() > prefix.encode()), key=str.encode)
        assert listed(client, stored, StartAfter=prefix) == later, repr(prefix)


def test_invalid_upload_ids_part_numbers_and_version_ids_are_rejected(client: Any, scene: Scene) -> None:
    """S-06."""
    before = inventory(client, scene.bucket)
    place = f"/{scene.bucket}/there"
    complete = (
        b"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>e</ETag></Part></CompleteMultipartUpload>"
    )
    for name in (*KEYS, ""):
        value = quote(name, safe="")
        by_upload = [
            Draft("GET", f"{place}?uploadId={value}"),
            Draft("DELETE", f"{place}?uploadId={value}"),
            Draft("PUT", f"{place}?partNumber=1&uploadId={value}", body=b"part"),
            Draft("POST", f"{place}?uploadId={value}", body=complete),
        ]
        assert {(answer.status, answer.code) for answer in answers_to(scene, by_upload)} == {(404, "NoSuchUpload")}, (
            repr(name)
        )
        by_number = [
            Draft("PUT", f"{place}?partNumber={value}&uploadId={scene.upload_id}", body=b"part"),
            Draft("GET", f"{place}?partNumber={value}"),
        ]
        assert {answer.code for answer in answers_to(scene, by_number)} == {"InvalidArgument"}, repr(name)
        if name == "null":
            continue  # "null" is a valid version id in an unversioned bucket
        by_version = [Draft(method, f"{place}?versionId={value}") for method in ("GET", "DELETE")]
        assert {answer.code for answer in answers_to(scene, by_version)} == {"InvalidArgument"}, repr(name)
    assert inventory(client, scene.bucket) == before


@pytest.mark.parametrize(
    "parameter",
    ["?list-type=2&continuation-token=", "?marker=", "?versions&key-marker=", "?uploads&key-marker=",
     "?uploads&upload-id-marker=", "?list-type=2&delimiter=", "?list-type=2&encoding-type=", "?list-type=2&max-keys="],
)  # fmt: skip
def test_unusual_listing_parameters_return_200_or_400(scene: Scene, parameter: str) -> None:
    """S-06: The response is always bounded and well-formed, and is never a server error."""
    drafts = [Draft("GET", f"/{scene.bucket}{parameter}{quote(name, safe='')}") for name in KEYS]
    for name, answer in zip(KEYS, answers_to(scene, drafts), strict=True):
        assert answer.status in (200, 400), f"{name!r}: {answer.status} {answer.code}"


def test_form_upload_key_is_never_treated_as_a_path(client: Any, scene: Scene) -> None:
    """S-06: The key is stored unchanged or rejected. It is never treated as a path."""
    before = inventory(client, scene.bucket)
    for key, code in (("../x", ""), ("${filename}", ""), ("", "InvalidArgument"), ("k" * 1_025, "KeyTooLongError")):
        body = (
            f'--x\r\nContent-Disposition: form-data; name="key"\r\n\r\n{key}\r\n'
            '--x\r\nContent-Disposition: form-data; name="file"; filename="../../etc/y"\r\n\r\n\r\n--x--\r\n'
        ).encode()
        draft = Draft("POST", f"/{scene.bucket}", [("Content-Type", "multipart/form-data; boundary=x")], body)
        (answer,) = answers_to(scene, [draft])
        assert answer.code == code
    made = {"../x", "y"}
    assert made <= {each["Key"] for each in client.list_objects_v2(Bucket=scene.bucket)["Contents"]}
    for key in made:
        client.delete_object(Bucket=scene.bucket, Key=key)
    assert inventory(client, scene.bucket) == before


def _deletion(bucket: str, keys: Iterable[str]) -> Draft:
    objects = "".join(f"<Object><Key>{_in_xml(key)}</Key></Object>" for key in keys)
    document = f"<Delete>{objects}</Delete>".encode()
    digest = base64.b64encode(hashlib.md5(document).digest()).decode()
    return Draft("POST", f"/{bucket}?delete", [("Content-MD5", digest)], document)


def _in_xml(key: str) -> str:
    """Escape a key for XML, with character references for anything that a parser would normalise or treat as markup."""
    return "".join(f"&#{ord(char)};" if char in "<>&\"'\r\n\t" or NOT_XML.match(char) else char for char in key)
