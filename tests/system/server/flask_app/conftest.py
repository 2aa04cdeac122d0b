import pytest

from tests.system.server.flask_app.programs import program


@pytest.fixture
def embed(tmp_path):
    """Provide a function like `program`, which also starts the server. It is killed when the test ends."""
    started = []

    def start(code, *args, **options):
        started.append(program(tmp_path, code, *args, **options))
        return started[-1].start()

    yield start
    for server in started:
        server.kill9()
