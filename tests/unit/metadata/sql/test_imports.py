"""metadata/sql is shared by the SQL engines, so it must not depend on any one of them."""

from __future__ import annotations

from tests.unit.project.source import APP, imports, relative

ENGINES = tuple(f"bleepstore.metadata.{name}" for name in ("sqlite", "kv", "engines"))


def test_the_shared_sql_code_imports_no_engine() -> None:
    paths = sorted((APP / "metadata/sql").rglob("*.py"))
    assert paths
    assert not [(relative(path), name) for path in paths for name in imports(path) if name.startswith(ENGINES)]
