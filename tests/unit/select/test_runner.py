"""The worker's side of S3 Select, which needs no extra packages."""

from __future__ import annotations

import subprocess
import sys

from tests import ROOT

WITHOUT_THE_EXTRA = """
import sys
sys.modules.update(duckdb=None, sqlglot=None)
import bleepstore.s3.select_events, bleepstore.s3.views.objects.select, bleepstore.s3.xml.select
next(bleepstore.select.runner.run(None, None, 0, None, None))
"""


def test_a_worker_imports_neither_package_and_says_what_to_install() -> None:
    done = subprocess.run([sys.executable, "-c", WITHOUT_THE_EXTRA], cwd=ROOT / "app", capture_output=True, text=True)
    assert "S3NotImplemented: " in done.stderr
    assert 'S3 Select needs the extra "select"' in done.stderr
