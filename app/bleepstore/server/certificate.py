"""The server's TLS certificate and private key, which may be renewed while it runs.

The master loads them first, so that a bad file causes one clear error instead of a failure in every worker. Each
process then follows the files by itself. A new worker inherits the master's pair, so it can start even while the files
do not match.
"""

from __future__ import annotations

import os
from logging import getLogger
from typing import TYPE_CHECKING, Final

from bleepstore.config.kinds import ConfigError
from bleepstore.util.text_files import plain_path, read_bytes

if TYPE_CHECKING:
    from ssl import SSLContext

    from bleepstore.config import Config

FILE_MAX_BYTES: Final = 1 << 20

_log = getLogger("bleepstore.server")


class Certificate:
    """The latest usable pair from two files. `context` serves it, and `contents` holds the bytes of both files."""

    def __init__(self, cert_file: str, key_file: str, context_class: type[SSLContext]) -> None:
        """Raises: ConfigError."""
        self.files, self._context_class, self._problem = (cert_file, key_file), context_class, ""
        self.contents = self._read()
        self.context = self._load()

    @classmethod
    def for_workers(cls, cert_file: str, key_file: str) -> Certificate:
        """Load the pair for gevent's sockets. The standard library's context would block the hub."""
        from gevent.ssl import SSLContext

        return cls(cert_file, key_file or cert_file, SSLContext)

    def renew(self) -> bool:
        """Switch to the files' pair if it is new and usable, and return whether it was.

        This compares contents, not times: renewal tools replace files, links or whole directories, and some keep dates.
        """
        try:
            contents = self._read()
            context = None if contents == self.contents else self._load()
            self._problem = ""
            if context is None or self._read() != contents:  # the files may have changed again during the load
                return False
        except ConfigError as error:
            if str(error) != self._problem:
                self._problem = str(error)
                _log.warning("certificate.not_renewed", extra={"pid": os.getpid(), "reason": self._problem})
            return False
        self.contents, self.context = contents, context
        _log.info("certificate.renewed", extra={"pid": os.getpid(), "path": self.files[0]})
        return True

    def _read(self) -> list[bytes]:
        try:
            return [read_bytes(path, FILE_MAX_BYTES) for path in self.files]
        except OSError as error:
            raise ConfigError(f"server.tls: cannot read {error.filename}: {error.strerror}") from None

    def _load(self) -> SSLContext:
        from ssl import PROTOCOL_TLS_SERVER

        cert_file, key_file = self.files

        def no_password() -> bytes:
            raise ConfigError(f"server.tls.key_file: {key_file} has a password; remove it with `openssl pkey`")

        context = self._context_class(PROTOCOL_TLS_SERVER)
        try:
            with plain_path(cert_file) as cert, plain_path(key_file) as key:
                context.load_cert_chain(cert, key, no_password)
        except OSError as error:  # includes SSLError
            cause = self._cause(error)
            raise ConfigError(f"server.tls: {cert_file} and {key_file} do not work together: {cause}") from None
        return context

    def _cause(self, error: OSError) -> str:
        """Explain a failed load. OpenSSL reports most faults of either file as "PEM lib"."""
        from ssl import PROTOCOL_TLS_SERVER

        if getattr(error, "reason", None) in ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
            return "the key belongs to another certificate"
        try:
            with plain_path(self.files[0]) as cert:
                self._context_class(PROTOCOL_TLS_SERVER).load_verify_locations(cert)
        except OSError:
            return "the first holds no complete certificate chain in PEM format"
        return "the second holds no complete private key in PEM format" if "PEM lib" in str(error) else str(error)


def check_certificate(config: Config) -> Certificate | None:
    """Load the configured pair for blocking sockets, or return None without TLS. Raises: ConfigError."""
    tls = config.server.tls
    if not tls.cert_file:
        return None
    from ssl import SSLContext

    return Certificate(tls.cert_file, tls.key_file, SSLContext)
