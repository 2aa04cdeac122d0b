"""Routes Gunicorn's log messages to BleepStore's log.

The messages go to the Python logger "gunicorn". From there they reach the handler installed by the module
`bleepstore.observe.logging`, which also sets the log level and the output.

Gunicorn's own logger class is not used, to save half a megabyte of memory. That class imports modules for log files,
syslog and logging configuration.
"""

from __future__ import annotations

import logging
from typing import Any


class GunicornLog:
    """The part of gunicorn's logger interface that its master and workers use."""

    def __init__(self, cfg: Any) -> None:
        log = logging.getLogger("gunicorn")
        self.debug, self.info, self.warning, self.error = log.debug, log.info, log.warning, log.error
        self.critical, self.exception, self.log = log.critical, log.exception, log.log
        self.setup(cfg)

    def setup(self, cfg: Any) -> None:
        """Store Gunicorn's settings. Gunicorn calls this at startup and after a reload.

        Logging itself is not configured here, but by the hooks of the master process.
        """
        self.cfg = cfg

    def access(self, *_: Any) -> None:
        """Do nothing: the application logs every request."""

    def reopen_files(self) -> None:
        """Do nothing on SIGUSR1: the log goes to standard error, so there is no file to reopen."""

    def close_on_exec(self) -> None:
        """Do nothing: there is no log file."""
