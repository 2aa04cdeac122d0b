"""Routes Gunicorn's log messages to BleepStore's log.

Gunicorn's own logger class is not used, because it imports modules for log files, syslog and logging configuration that
need half a megabyte of memory. bleepstore.observe.logging sets the log level and the output, and its handler also
receives the messages of the logger "gunicorn.error".
"""

from __future__ import annotations

import logging
from typing import Any


class GunicornLog:
    """The part of gunicorn's logger interface that its master and workers use."""

    def __init__(self, cfg: Any) -> None:
        log = logging.getLogger("gunicorn.error")
        self.debug, self.info, self.warning, self.error = log.debug, log.info, log.warning, log.error
        self.critical, self.exception, self.log = log.critical, log.exception, log.log
        self.setup(cfg)

    def setup(self, cfg: Any) -> None:
        """Store the settings, at startup and after a reload. The master's hooks configure the logging itself."""
        self.cfg = cfg

    def access(self, *_: Any) -> None:
        """Do nothing: the application logs every request."""

    def reopen_files(self) -> None:
        """Do nothing on SIGUSR1: the log goes to standard error, so there is no file to reopen."""

    def close_on_exec(self) -> None:
        """Do nothing: there is no log file."""
