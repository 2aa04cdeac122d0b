"""Verifies that the security checks (S-01, S-05 and others) detect a server that lacks the protection they test."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.api.security.acl_matrix import World, check_table
from tests.api.security.auth_matrix import SOME_RULES, check_wrong_is_denied
from tests.api.security.conftest import make_scene, users_setting
from tests.api.security.copy_source_checks import check_copy_sources, store_odd_keys
from tests.api.security.document_check import bait, check_hostile_documents
from tests.api.security.existence import check_answers_are_alike, prepare
from tests.api.security.flaws import FLAWS
from tests.api.security.fuzz import check_nothing_hurts
from tests.api.security.internal_metadata import check_internal_metadata
from tests.api.security.name_check import check_keys_are_opaque, check_no_path_is_made_of_a_key
from tests.api.security.odd_names import escaped
from tests.api.security.open_paths import DOCS, HEALTH, METRICS, check_only_these_answer, secrets_of, sweep
from tests.api.security.origins import check_origins
from tests.api.security.size_checks import check_bounds, long_documents
from tests.api.security.spelling_checks import check_spellings, store_spelled
from tests.api.security.sql_injection import check_text_is_no_sql
from tests.api.security.unsigned_header_checks import check_unsigned_headers
from tests.support.signing import Sign, presign, sign
from tests.system.mutants.conftest import StartMutant


@pytest.mark.parametrize(
    ("mutant", "what"),
    [
        ("everybody_is_root", "anonymous: 200"),
        ("any_signature_will_do", "altered signature, by sign: 200"),
        ("scopes_are_not_compared", "another region, by sign: 200"),
        ("signatures_never_expire", "expired, by sign: 200"),
        ("strangers_may", "anonymous: 200"),
    ],
)
def test_server_that_skips_an_auth_check_fails_the_signature_matrix(
    start_mutant: StartMutant, mutant: str, what: str
) -> None:
    """S-01."""
    server = start_mutant(mutant)
    scene = make_scene(server, server.client())
    with pytest.raises(AssertionError, match=what):
        check_wrong_is_denied(scene, SOME_RULES, FLAWS)


@pytest.mark.parametrize(
    ("mutant", "caller", "kind", "allowed"),
    [
        ("strangers_may", "bob", "private", "hers, DeleteBucket: 409 BucketNotEmpty"),
        ("bucket_owners_may_all", "alice", "public-read-write", r"\w+, \w+: 20\d"),
    ],
)
def test_overly_permissive_server_fails_the_acl_matrix(
    start_mutant: StartMutant, mutant: str, caller: str, kind: str, allowed: str
) -> None:
    """S-09."""
    server = start_mutant(mutant, environ={"BLEEPSTORE_AUTH_USERS": users_setting()})
    with pytest.raises(AssertionError, match=f"^{caller}, {kind}, {allowed}"):
        check_table(World(server), caller, kind)


def test_server_that_reflects_origins_is_detected(start_mutant: StartMutant) -> None:
    """S-17."""
    server = start_mutant("origins_are_reflected")
    with pytest.raises(AssertionError, match=r"^none: .*: \('https://friend.example', 'true'\)"):
        check_origins(server, server.client())


def test_xml_parser_that_resolves_external_entities_is_detected(start_mutant: StartMutant, tmp_path: Path) -> None:
    """S-03."""
    server = start_mutant("documents_follow_references")
    scene = make_scene(server, server.client())
    with bait(tmp_path) as laid, pytest.raises(AssertionError, match="^an external file: somebody opened"):
        check_hostile_documents(scene, laid, "PutBucketTagging")
    assert set(laid.visitors) == {laid.file}


@pytest.mark.parametrize(
    "mutant", ["dots_are_resolved", "slashes_are_merged", "keys_are_composed", "keys_are_decoded_twice"]
)
def test_server_that_normalises_keys_is_detected(start_mutant: StartMutant, mutant: str) -> None:
    """S-05."""
    server = start_mutant(mutant)
    with pytest.raises(AssertionError, match="has another key's bytes"):
        check_keys_are_opaque(server, server.client())


def test_server_that_uses_keys_as_file_paths_is_detected(start_mutant: StartMutant, tmp_path: Path) -> None:
    """S-05."""
    server = start_mutant("objects_are_written_by_their_key")
    check_keys_are_opaque(server, server.client())
    with pytest.raises(AssertionError, match="foreign paths"):
        check_no_path_is_made_of_a_key(server, server.client(), tmp_path)


def test_fuzzing_detects_a_server_that_does_not_validate_numbers(start_mutant: StartMutant) -> None:
    """S-24."""
    server = start_mutant("numbers_are_trusted")
    with pytest.raises(AssertionError, match=r"^\d+ faults:\n\d+: List.*: status 500"):
        check_nothing_hurts(server, server.client(), 6_000)  # as many requests as the real server gets


@pytest.mark.parametrize("by", [sign, presign])
def test_server_that_honours_unsigned_headers_is_detected(start_mutant: StartMutant, by: Sign) -> None:
    """S-02."""
    server = start_mutant("unsigned_headers_count")
    scene = make_scene(server, server.client())
    with pytest.raises(AssertionError, match=r"^\(.*x-amz.*\): 200"):
        check_unsigned_headers(scene, by)


def test_server_without_document_size_limits_is_detected(start_mutant: StartMutant) -> None:
    """S-04: the mutant reads the whole document, so it rejects the content instead of the length."""
    server = start_mutant("documents_may_be_long")
    scene = make_scene(server, server.client())
    with pytest.raises(AssertionError, match="^CreateBucket, 10 MiB: MalformedXML"):
        check_bounds(scene, list(long_documents(scene)))


def test_copy_source_decoded_twice_is_detected(start_mutant: StartMutant) -> None:
    """S-06."""
    server = start_mutant("copy_sources_are_decoded_twice")
    client = server.client()
    scene, stored = make_scene(server, client), store_odd_keys(server, client)
    with pytest.raises(AssertionError, match="^'.*%.*': 404 NoSuchKey"):
        check_copy_sources(client, scene, stored, escaped)


@pytest.mark.parametrize("mutant", ["keys_are_decoded_twice", "dots_are_resolved"])
def test_server_that_reinterprets_the_request_target_is_detected(start_mutant: StartMutant, mutant: str) -> None:
    """S-07."""
    server = start_mutant(mutant)
    client = server.client()
    scene, stored = make_scene(server, client), store_spelled(server, client)
    with pytest.raises(AssertionError, match="has another key's bytes"):
        check_spellings(scene, stored, sign)


def test_sql_injection_through_a_key_is_detected(start_mutant: StartMutant) -> None:
    """S-27."""
    server = start_mutant("keys_are_written_into_statements")
    client = server.client()
    scene = make_scene(server, client)
    with pytest.raises(AssertionError, match="^GET .*/x%27%20OR.*: 200"):
        check_text_is_no_sql(client, scene)


def test_header_that_sets_internal_metadata_is_detected(start_mutant: StartMutant) -> None:
    """S-08."""
    server = start_mutant("headers_set_internal_metadata")
    scene = make_scene(server, server.client())
    with pytest.raises(AssertionError, match="put with x-amz-bleepstore-.* sets {'attributes'}"):
        check_internal_metadata(server.data_dir, scene)


def test_server_that_reveals_whether_a_key_exists_is_detected(start_mutant: StartMutant) -> None:
    """S-11."""
    server = start_mutant("absence_is_no_secret", environ={"BLEEPSTORE_AUTH_USERS": users_setting()})
    scene = make_scene(server, server.client())
    prepare(server.client(), scene)
    with pytest.raises(AssertionError, match="key-that-is-not.*404"):
        check_answers_are_alike(scene, scene.bucket)


def test_server_that_leaks_secrets_through_health_is_detected(start_mutant: StartMutant) -> None:
    """S-19."""
    server = start_mutant("health_tells_the_environment")
    with pytest.raises(AssertionError, match="/health tells"):
        check_only_these_answer(sweep(server.port), {*HEALTH, *DOCS, *METRICS}, secrets_of(server))
