"""How the worker finds the `Lifecycle` of the WSGI application that it serves."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

from bleepstore import create_app
from bleepstore.config import load_config
from bleepstore.server.worker import _lifecycle_of


class Middleware:
    def __init__(self, application: object) -> None:
        self._application = application

    def __getattr__(self, name: str) -> object:
        return getattr(self._application, name)


def test_the_lifecycle_is_found_through_middleware_that_forwards_attributes(tmp_path: Path) -> None:
    application = create_app(load_config({"data_dir": str(tmp_path)}, {}))
    assert _lifecycle_of(Middleware(application)) is application.lifecycle


def test_other_applications_are_served_without_a_lifecycle() -> None:
    assert _lifecycle_of(lambda environ, start_response: []) is None
    assert _lifecycle_of(SimpleNamespace(lifecycle=object())) is None
