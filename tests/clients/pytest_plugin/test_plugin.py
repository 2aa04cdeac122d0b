"""The pytest plugin, from a wheel and in a new project."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from tests import ROOT
from tests.support.installed import environ_of, install

pytestmark = pytest.mark.full

SAME_NAMES = """
import pytest

@pytest.mark.parametrize("number", range(6))
def test_same_names(s3, number):
    assert [each["Name"] for each in s3.list_buckets()["Buckets"]] == ["declared"]
    s3.create_bucket(Bucket="own")
    for bucket in ("own", "declared"):
        s3.put_object(Bucket=bucket, Key="k", IfNoneMatch="*")
"""
UNUSED = """
import os, sys, pytest

pytest.register_assert_rewrite("bleepstore")  # as when pytest finds plugins by itself

def test_unused(request):
    assert request.config.pluginmanager.has_plugin("bleepstore")
    assert not {"boto3", "gevent", "flask", "bleepstore.config", "bleepstore.testing.server"} & set(sys.modules)
    assert "AWS_ENDPOINT_URL" not in os.environ
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    return install(tmp_path_factory.mktemp("wheel"))


def run_pytest(site, project, *arguments):
    """The development tools have plugins of their own, which a new project would not have."""
    environ = environ_of(site) | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "AWS_EC2_METADATA_DISABLED": "true"}
    words = [sys.executable, "-m", "pytest", "-q", "-p", "bleepstore", "-p", "xdist", *arguments]
    done = subprocess.run(words, cwd=project, env=environ, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def test_parallel_tests_get_the_declared_state_afresh(site, tmp_path):
    (tmp_path / "pytest.ini").write_text("[pytest]\nbleepstore_state = state.yaml")
    (tmp_path / "state.yaml").write_text("buckets: [{name: declared}]")
    (tmp_path / "test_it.py").write_text(SAME_NAMES)
    run_pytest(site, tmp_path, "-n", "2")


def test_nothing_is_loaded_until_a_fixture_is_used(site, tmp_path):
    (tmp_path / "test_it.py").write_text(UNUSED)
    run_pytest(site, tmp_path, "-W", "error")


def test_the_manuals_examples_pass(site, tmp_path):
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/connect/testing.md").read_text(), re.DOTALL)
    (tmp_path / "test_it.py").write_text("\n".join(blocks))
    run_pytest(site, tmp_path)
