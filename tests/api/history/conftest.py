import pytest

pytest.register_assert_rewrite("tests.api.history.workbench")


@pytest.fixture(params=["sqlite", "memory"])
def bench(request, tmp_path):
    """A store without a server, on each family of engines. Its batches have three rows."""
    from tests.api.history.workbench import opened

    with opened(request.param, tmp_path, page_rows=3) as found:
        yield found
