"""Configuration mistakes that are rejected for a new store but tolerated for an existing one."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from bleepstore.config import ConfigError, load_config
from bleepstore.config.checks.new_store import composed, decomposed
from bleepstore.domain.names import canonical_id


@pytest.fixture
def store(tmp_path: Path) -> dict[str, str]:
    """Return the environment variables for an existing store."""
    (tmp_path / "metadata.db").touch()
    return {"BLEEPSTORE_DATA_DIR": str(tmp_path)}


def new(tmp_path: Path) -> dict[str, str]:
    return {"BLEEPSTORE_DATA_DIR": str(tmp_path / "new")}


@pytest.mark.parametrize("name", ["AUTH_ACCESS_KEY", "AUTH_SECRET_KEY", "OBSERVABILITY_METRICS_TOKEN"])
def test_quoted_credentials_are_rejected_only_for_a_new_store(name: str, tmp_path: Path, store: dict[str, str]) -> None:
    """`docker --env-file` keeps quotes in values.

    The clients of an existing store may have read their credentials, with the quotes, from the same file.
    """
    quoted = {f"BLEEPSTORE_{name}": '"a-long-random-text"'}
    with pytest.raises(ConfigError, match=f"BLEEPSTORE_{name}: its value is in quotes") as refused:
        load_config({}, new(tmp_path) | quoted)
    assert "a-long-random-text" not in str(refused.value)
    load_config({}, store | quoted)
    load_config({}, new(tmp_path) | {f"BLEEPSTORE_{name}": 'a"b'})


@pytest.mark.parametrize("url", ["https://s3.example.com/our-bytes", "https://s3.example.com/base/our-bytes/"])
def test_an_endpoint_that_ends_with_the_bucket_is_rejected_only_for_a_new_store(
    url: str, tmp_path: Path, store: dict[str, str]
) -> None:
    """With such an endpoint, every listing request from the sweep would be treated as a request for an object."""
    aws = {"bucket": "our-bytes", "endpoint_url": url}
    main = {"BLEEPSTORE_STORAGE_BACKEND": "aws"} | {f"BLEEPSTORE_STORAGE_AWS_{k.upper()}": v for k, v in aws.items()}
    named = {"BLEEPSTORE_STORAGE_BACKENDS": json.dumps({"cold": {"backend": "aws", "aws": aws}})}
    for environ in (main, named):
        with pytest.raises(ConfigError, match="aws.endpoint_url: ends with the bucket, .* leave /.*our-bytes out"):
            load_config({}, new(tmp_path) | environ)
        load_config({}, store | environ)
    # Some services serve S3 under a path prefix.
    gateway = main | {"BLEEPSTORE_STORAGE_AWS_ENDPOINT_URL": "https://example.com/storage/v1/s3"}
    assert load_config({}, new(tmp_path) | gateway).storage.aws.endpoint_url.endswith("/s3")


def test_a_user_name_with_decomposed_accents_is_rejected_only_for_a_new_store(
    tmp_path: Path, store: dict[str, str]
) -> None:
    """A decomposed name looks the same as the composed one but produces a different id.

    The user would lose all their buckets as soon as the name was typed again.
    """
    name = "Zoe\u0308"
    user = {"name": name, "access_key": "zoe-key", "secret_key": "zoe-secret"}
    with pytest.raises(ConfigError, match="the name Zo\u00eb is written with separate accents"):
        load_config({}, new(tmp_path) | {"BLEEPSTORE_AUTH_USERS": json.dumps([user])})
    used = load_config({}, store | {"BLEEPSTORE_AUTH_USERS": json.dumps([user])})
    assert used.auth.users[0].id == canonical_id(name)
    assert [each.name for each in decomposed(used)] == [name]
    # The form that the server's warning recommends: the composed name, with the user's existing id.
    settled = json.dumps([user | {"name": composed(name), "id": canonical_id(name)}])
    assert load_config({}, new(tmp_path) | {"BLEEPSTORE_AUTH_USERS": settled}).auth.users[0].id == canonical_id(name)
