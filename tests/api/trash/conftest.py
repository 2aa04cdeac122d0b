import pytest

pytest.register_assert_rewrite("tests.api.trash.bench")


@pytest.fixture(params=["sqlite", "memory"])
def bench(request, tmp_path):
    """A store without a server, on each family of engines. Its bucket has no versioning, and its trash is on."""
    from tests.api.trash.bench import opened

    with opened(request.param, tmp_path) as found:
        found.create(is_versioned=False)
        yield found
