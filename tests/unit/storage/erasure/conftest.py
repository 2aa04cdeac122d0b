from tests.support.erasure import arrays  # noqa: F401 - a fixture
