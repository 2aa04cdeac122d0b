"""Loads `server.extension`, and finds our application inside the middleware that a program has put around it."""

from __future__ import annotations

import gc
import os
import sys
import traceback
from importlib.machinery import SourceFileLoader
from importlib.util import module_from_spec, spec_from_file_location
from typing import TYPE_CHECKING, Any
from weakref import WeakSet

from bleepstore.config.kinds import ConfigError

if TYPE_CHECKING:
    from bleepstore.s3.flask_app.application import S3Flask
    from bleepstore.s3.wsgi_app import WsgiApp

MODULE_NAME = "bleepstore_extension"

# The results of `create_app` in this process. Middleware may be a plain function, which does not reveal what it wraps.
CREATED: WeakSet[S3Flask] = WeakSet()


def load_extension(path: str, application: S3Flask) -> None:
    """Run a Python file, and call its `init_app` with the application. Raises: ConfigError."""
    loader = SourceFileLoader(MODULE_NAME, path)
    spec = spec_from_file_location(MODULE_NAME, path, loader=loader)
    assert spec is not None
    module = sys.modules[MODULE_NAME] = module_from_spec(spec)
    sys.path.append(os.path.dirname(os.path.abspath(path)))  # last, so that its files hide no installed module
    try:
        code = loader.source_to_code(loader.get_data(path), path)  # writes no __pycache__ beside the file
        exec(code, vars(module))  # noqa: S102 - the operator has named this file
        if not callable(getattr(module, "init_app", None)):
            raise ConfigError(f"server.extension: {path} has no function init_app(app)")
        if module.init_app(application) not in (None, application):
            raise ConfigError(f"server.extension: {path}: init_app must return nothing. Put middleware in app.wsgi_app")
    except ConfigError:
        raise
    except Exception as error:
        lines = [each.lineno for each in traceback.extract_tb(error.__traceback__) if each.filename == path]
        where = f"{path}, line {lines[-1]}" if lines else path
        raise ConfigError(f"server.extension: {where}: {type(error).__name__}: {error}") from error


def front_of(served: object) -> WsgiApp | None:
    """Return our application in what Gunicorn serves, or None if there is none. Raises: ConfigError if it is unclear."""
    from bleepstore.s3.wsgi_app import WsgiApp

    if isinstance(served, WsgiApp):
        return served
    if len(CREATED) > 1:
        gc.collect()
    lifecycle = getattr(served, "lifecycle", None)
    fronts = [each.front for each in CREATED if isinstance(each.front, WsgiApp)]
    found = [each for each in fronts if each.lifecycle is lifecycle] or fronts
    if len(found) > 1:
        raise ConfigError(
            f"create_app was called {len(found)} times, and the middleware does not show which application it wraps. "
            "Wrap it with `app.wsgi_app = Middleware(app.wsgi_app)` instead"
        )
    return found[0] if found else None


def require_own_worker() -> None:
    """Exit if the application is being loaded for a server that would not recover, lock or open the store."""
    if server := _foreign_server():
        from bleepstore.s3.flask_app.application import NEEDS_GUNICORN

        sys.stderr.write(f"bleepstore: cannot start with {server}. {NEEDS_GUNICORN}\n")
        sys.exit(3)  # from a worker, this status makes Gunicorn's master stop instead of starting another


def _foreign_server() -> str | None:
    frame: Any = sys._getframe()  # a server tells an application nothing about itself
    while frame is not None:
        caller = frame.f_globals.get("__name__"), frame.f_code.co_name
        if caller == ("flask.cli", "run_command"):
            return "`flask run`"
        if caller == ("gunicorn.app.base", "wsgi"):
            settings = frame.f_locals["self"].cfg
            if not getattr(settings.worker_class, "opens_store", False):
                return f"the worker class {settings.worker_class_str}"
        frame = frame.f_back
    return None
