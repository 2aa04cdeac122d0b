"""The password in a database URL is never shown, even if it has characters that should have been percent-encoded."""

from __future__ import annotations

import pytest

from bleepstore import build_store
from bleepstore.config import Config, load_config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.paths.description import describe_locations
from tests.support.components import require_python

SCHEMES = {"postgres": "postgresql", "redis": "redis"}


def config_of(engine: str, rest: str) -> Config:
    url = f"{SCHEMES[engine]}://{rest}"
    return load_config({"metadata.engine": engine, f"metadata.{engine}.url": url, "storage.backend": "memory"}, {})


@pytest.mark.parametrize(
    "rest",
    [
        *(f"ann:top{sign}secret@127.0.0.1:1/db" for sign in "/#?[@"),
        "127.0.0.1:1/db?user=ann@server&password=top@secret",
    ],
)
def test_the_database_url_is_shown_without_the_password(rest: str) -> None:
    assert describe_locations(config_of("postgres", rest))["metadata"] == (
        "postgres at postgresql://127.0.0.1:1/db, schema bleepstore"
    )


@pytest.mark.parametrize(
    ("engine", "sign"), [*(("postgres", sign) for sign in "/@%"), *(("redis", sign) for sign in "/#?")]
)
@pytest.mark.ci
def test_a_password_that_breaks_the_url_is_rejected_and_not_shown(engine: str, sign: str) -> None:
    require_python("psycopg" if engine == "postgres" else engine)
    with pytest.raises(ConfigError, match="percent-encode") as refused:
        build_store(config_of(engine, f"ann:top{sign}secret@127.0.0.1:1/0"))
    assert "top" not in str(refused.value)
    assert "secret" not in str(refused.value)


@pytest.mark.parametrize(
    "rest",
    ["ann:top#secret@127.0.0.1:1,127.0.0.1,[::1]:2/db", "ann%40server:top%2F@127.0.0.1/db", "/db?host=@abstract"],
)
@pytest.mark.ci
def test_urls_that_libpq_understands_are_accepted(rest: str) -> None:
    require_python("psycopg")
    assert build_store(config_of("postgres", rest)).metadata.is_remote
