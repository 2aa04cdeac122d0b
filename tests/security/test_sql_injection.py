"""S-27: what clients send is never a part of a statement.

Seen to fail: tests/mutants/test_security_mutants.py, and the sources below.
"""

from __future__ import annotations

import pytest

from tests.conftest import StartServer
from tests.security.conftest import make_scene
from tests.security.sql_injection import check_text_is_no_sql
from tests.security.sql_sources import composed_at_run_time, sources


@pytest.mark.parametrize("engine", ["sqlite", pytest.param("memory", marks=pytest.mark.full)])
def test_no_text_of_a_client_is_taken_for_sql(start_server: StartServer, engine: str) -> None:
    """S-27."""
    server = start_server("--metadata.engine", engine, workers=1)
    client = server.client()
    check_text_is_no_sql(client, make_scene(server, client))


@pytest.mark.full
def test_statements_are_put_together_when_modules_are_loaded() -> None:
    """S-27: before there is a request. What a request brings is bound to parameters."""
    assert composed_at_run_time(sources()) == []


@pytest.mark.parametrize(
    "text",
    [
        'f"SELECT * FROM versions WHERE key = {key!r}"',
        '"DELETE FROM versions WHERE key = " + key',
        '"UPDATE versions SET owner_id = %s" % key',
        '"INSERT INTO tags (key) VALUES ({})".format(key)',
    ],
)
def test_a_statement_with_a_key_in_it_is_found(text: str) -> None:
    """S-27."""
    late = f"def find(connection, key):\n    return connection.execute({text})\n"
    assert composed_at_run_time({"find.py": late}) == ["find.py: find"]
    assert composed_at_run_time({"find.py": f"{late}ROWS = find(None, None)"}) == []
    assert composed_at_run_time({"find.py": f"{late}ROWS = find(None, None)\ndef view():\n    find(1, 2)"}) != []
