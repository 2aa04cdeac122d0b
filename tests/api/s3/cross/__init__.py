"""Tests that no tool loses or changes any kind of object, on any family of engines.

A store is filled with all KINDS (tests/api/s3/kinds.py), and one of the TOOLS (tools.py) runs on it. After a sweep with no
grace period, everything is read back. Each store has a file of its own, so that the stores are tested in parallel.

The tests are known to fail if an import completes an upload with its oldest manifest, or if move-bucket reads only the
first manifest.
"""

import pytest

pytest.register_assert_rewrite("tests.api.s3.cross.site", "tests.api.s3.cross.tools")
