"""S-27: Tests that client input never becomes part of an SQL statement.

tests/system/mutants/test_security_mutants.py and the sample sources below show that these tests can fail.
"""

from __future__ import annotations

import pytest

from tests.api.security.conftest import make_scene
from tests.api.security.sql_injection import check_text_is_no_sql
from tests.api.security.sql_sources import composed_at_run_time, sources
from tests.conftest import StartServer

# These functions put constant SQL or the names of tables, columns or views into statements, which a parameter cannot
# do. No request calls them.
NAMING_THE_SCHEMA = [
    "bleepstore/metadata/kv/backup/to_sqlite.py: _insert",
    "bleepstore/metadata/rqlite/store.py: drop_tier_triggers",
    "bleepstore/metadata/rqlite/store.py: _upgrade",
    "bleepstore/metadata/sql/triggers.py: __init__",
    *(f"bleepstore/metadata/sqlite/commit_log.py: {name}" for name in ("register_blobs", "drop", "__init__")),
    *(f"bleepstore/metadata/sqlite/row_log.py: {name}" for name in ("triggers", "apply")),
    "bleepstore/metadata/sqlite/rqlite_format.py: _remove_additions",
    "bleepstore/metadata/sqlite/rqlite_format.py: _copy_rows",
    *(f"bleepstore/metadata/sqlite/salvage/copy_rows.py: {name}" for name in ("copy", "_insert")),
    "bleepstore/metadata/sqlite/salvage/procedure.py: _fill",
    "bleepstore/tiering/checkpoints.py: upload_checkpoint",
    *(f"bleepstore/tiering/log.py: {name}" for name in ("update", "swap", "commits", "mark", "forget", "add_strays")),
    *(f"bleepstore/tiering/raft/startup.py: {name}" for name in ("detach", "_begin")),
]


@pytest.mark.ci
def test_client_input_is_never_executed_as_sql(start_server: StartServer) -> None:
    """S-27."""
    server = start_server()
    client = server.client()
    check_text_is_no_sql(client, make_scene(server, client))


@pytest.mark.full
def test_sql_statements_are_built_only_at_import_time() -> None:
    """S-27: Statements are built before any request arrives. Values from a request are bound as parameters."""
    # S3 Select translates its clients' statements, for a database of their own. See tests/unit/select.
    modules = {path: text for path, text in sources().items() if not path.startswith("bleepstore/select/")}
    assert composed_at_run_time(modules) == NAMING_THE_SCHEMA


@pytest.mark.parametrize(
    "text",
    [
        'f"SELECT * FROM versions WHERE key = {key!r}"',
        '"DELETE FROM versions WHERE key = " + key',
        '"UPDATE versions SET owner_id = %s" % key',
        '"INSERT INTO tags (key) VALUES ({})".format(key)',
    ],
)
def test_source_check_detects_sql_built_at_run_time(text: str) -> None:
    """S-27."""
    late = f"def find(connection, key):\n    return connection.execute({text})\n"
    assert composed_at_run_time({"find.py": late}) == ["find.py: find"]
    assert composed_at_run_time({"find.py": f"{late}ROWS = find(None, None)"}) == []
    assert composed_at_run_time({"find.py": f"{late}ROWS = find(None, None)\ndef view():\n    find(1, 2)"}) != []
