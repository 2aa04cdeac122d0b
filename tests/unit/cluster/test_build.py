"""Which rqlited counts as ours."""

from __future__ import annotations

from bleepstore.cluster.voters import build
from tests import ROOT

PATCHES = ROOT / "rqlite/patches"


def test_only_a_build_that_loses_no_commit_counts() -> None:
    ours = [build.VERSION, f"rqlited {build.VERSION}", "v8.43.4-bleepstore.1", "v8.43.4-bleepstore.100"]
    others = ["", "8", "v8.43.4", "v8.43.4-rc1", "v8.43.4-bleepstore", "v8.43.4-bleepstore.0", "v9.4.1"]
    assert [each for each in ours + others if build.is_patched(each)] == ours


def test_the_version_names_the_sources_and_the_patches() -> None:
    assert f'+\tVersion = "{build.VERSION}"' in (PATCHES / "version.patch").read_text()
    assert f"rqlite/v8 v{build.RELEASE}\n" in (ROOT / "rqlite/go.mod").read_text()
    manual = (ROOT / "docs/operate/rqlited.md").read_text()
    assert build.VERSION in manual
    assert [each.stem for each in PATCHES.iterdir() if f"`{each.stem}`" not in manual] == []
