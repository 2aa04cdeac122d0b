"""Erasure-coded disks for the tests of the sweep and of fsck."""

from tests.support.erasure import arrays  # noqa: F401 - a fixture
