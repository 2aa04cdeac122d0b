"""Implements `bleepstore serve`: runs Gunicorn in this process, with the same settings as gunicorn.conf.py."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping
from importlib import import_module
from typing import TYPE_CHECKING, Any, NoReturn

from bleepstore.server.permission_errors import write_problem
from bleepstore.util import syscalls
from bleepstore.util.file_modes import with_user_advice
from bleepstore.util.lazy_import import import_later

if TYPE_CHECKING:
    from bleepstore.cluster.node.forker import Supervision
    from bleepstore.config import Config
    from bleepstore.server.http.worker_state import Application
    from bleepstore.server.reload import Reread

# Gunicorn and gevent import these modules for functions that this server never calls. Deferring them saves 2 MB.
DEFERRED_IMPORTS = ("email.utils", "glob", "html", "importlib.metadata", "pprint")


def serve(config: Config, reread: Reread | None = None) -> NoReturn:
    """Run the server until it is stopped, then exit the process. Call this before any thread has been started.

    `reread` reloads the configuration on SIGHUP.
    """
    open_standard_streams()
    reason = _platform_problem(config) or write_problem(config)
    if reason is not None:
        sys.stderr.write(f"bleepstore: cannot start: {with_user_advice(reason)}\n")
        raise SystemExit(1)
    if config.is_cluster or config.manages_rqlite:
        from bleepstore.server.supervised import supervise

        supervise(config, reread, _run_master, lambda: _import_master(config))
    _run_master(config, reread, None)


def open_standard_streams() -> None:
    """Connect closed streams to /dev/null. Otherwise files and sockets would get their descriptors, and our output."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            fd = os.open(os.devnull, os.O_RDWR)  # the lowest free descriptor, which is this stream's
            os.set_inheritable(fd, True)
            setattr(sys, name, os.fdopen(fd, mode, errors="backslashreplace"))


def _platform_problem(config: Config) -> str | None:
    """Return an error message if the configuration needs the supervisor, and this system cannot run it."""
    if syscalls.IS_LINUX:
        return None
    if config.is_cluster:
        return "cluster.peers: a cluster needs Linux"
    return "storage.erasure.disks: keeping the metadata on these disks needs Linux" if config.manages_rqlite else None


def _import_master(config: Config) -> None:
    _import_gunicorn()
    from bleepstore.server.preload import import_early

    import_early(config)


def _run_master(config: Config, reread: Reread | None, supervision: Supervision | None) -> NoReturn:
    from bleepstore.server.settings import gunicorn_settings

    def load() -> Application:
        from bleepstore.bootstrap.app_factory import create_served

        return create_served(config)

    run_gunicorn(gunicorn_settings(config, reread=reread, supervision=supervision), load)


def _import_gunicorn() -> None:
    for name in DEFERRED_IMPORTS:
        import_later(name)
    import_module("gunicorn.app.base")


def run_gunicorn(given: Mapping[str, Any], load: Callable[[], Application]) -> NoReturn:
    """Run gunicorn's master in this process, with these settings. `load` is called once, in the master."""
    _import_gunicorn()
    from gunicorn.app.base import BaseApplication

    class Embedded(BaseApplication):  # type: ignore[misc]  # gunicorn has no types
        settings = given  # a reload replaces them

        def load_config(self) -> None:
            for name, value in self.settings.items():
                self.cfg.set(name, value)

        def load(self) -> Application:
            return load()

    application = Embedded(prog="bleepstore")
    if application.cfg.workers == 0:
        from bleepstore.server.single_process import SingleProcess

        SingleProcess(application).run()
    else:
        application.run()
    raise SystemExit(0)


def folder_of_gunicorn() -> str:
    """Return the working directory in which Gunicorn will run the server.

    gunicorn.conf.py calls this instead of `os.getcwd()`, because Gunicorn reads the file before it applies --chdir.
    """
    from gunicorn.config import Config

    settings = Config()
    for arguments in (sys.argv[1:], settings.get_cmd_args_from_env()):
        directory = settings.parser().parse_known_args(arguments)[0].chdir
        if directory and os.path.isdir(directory):
            return os.path.abspath(str(directory))
    return os.getcwd()
