"""Measures the size of the container image, and how long its containers take to start and stop."""

from __future__ import annotations

import time

import pytest

from tests.limits.conftest import Figure
from tests.packaging.image import conftest as containers
from tests.packaging.image.conftest import Run, docker, put_and_get, wait_until_answered, wait_until_healthy

pytestmark = [pytest.mark.image, pytest.mark.timeout(1_500)]  # the first test builds the image

# Fixtures.
image, slim_image, cluster_image = containers.image, containers.slim_image, containers.cluster_image
run = containers.run


@pytest.mark.parametrize(("name", "limit_mb"), [("slim", 135), ("default", 300)])
def test_layers_added_to_the_base_image_are_small(
    slim_image: str, image: str, figure: Figure, name: str, limit_mb: int
) -> None:
    """Only the layers that the Dockerfile adds are counted. The oldest layer belongs to the base image."""
    tag = slim_image if name == "slim" else image
    sizes = docker("history", "--no-trunc", "--human=false", "--format", "{{.Size}} {{.CreatedBy}}", tag)
    own_bytes = sum(int(line.split()[0]) for line in sizes.splitlines()[:-1])
    assert own_bytes > 1_000_000, sizes
    figure(f"size of the {name} image without its base image", own_bytes / 1_000_000, "MB", at_most=limit_mb)


def test_rqlited_adds_little(image: str, cluster_image: str, figure: Figure) -> None:
    without, with_it = (int(docker("inspect", "--format", "{{.Size}}", each)) for each in (image, cluster_image))
    figure("size that the target `cluster` adds to the image", (with_it - without) / 1_000_000, "MB", at_most=38)


def test_a_container_starts_and_stops_quickly(run: Run, figure: Figure) -> None:
    container = run()
    began_s = time.monotonic()
    wait_until_answered(container)
    figure("from a container's start to its first answer", time.monotonic() - began_s, "s", at_most=30)
    put_and_get(container)
    began_s = time.monotonic()
    wait_until_healthy(container)
    figure("from a container's first upload until it is reported healthy", time.monotonic() - began_s, "s", at_most=60)
    began_s = time.monotonic()
    docker("stop", "-t", "30", container.id)
    figure("docker stop", time.monotonic() - began_s, "s", at_most=15)
