"""The server's TLS certificate and private key, and the CAs of its clients. All may be renewed while it runs.

The master loads them first, so that a bad file causes one clear error instead of a failure in every worker. Each
process then follows the files by itself. A new worker inherits the master's pair, so it can start even while the files
do not match.
"""

from __future__ import annotations

import os
import ssl
from collections.abc import Sequence
from functools import partial
from logging import getLogger
from typing import Final

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError, errors_in
from bleepstore.server.listeners import METRICS
from bleepstore.util import pem
from bleepstore.util.text_files import read_bytes

FILE_MAX_BYTES: Final = 1 << 20
CLIENT_CAS_MAX_BYTES: Final = 128 << 10  # they must fit into one message to the gRPC process

_log = getLogger("bleepstore.server")


class Certificate:
    """The latest usable pair from two files, and the clients' CAs from an optional third. `contents` holds their bytes.

    `context` requires a client certificate if there are CAs, and `open_context` never does. The two must not share
    sessions or ticket keys, because a resumed session skips the check.

    `further` has more pairs of files. A client gets one of them if it asks for a host name (SNI) that this pair has and
    the first pair lacks.
    """

    def __init__(
        self, cert_file: str, key_file: str, ca_file: str = "", further: Sequence[tuple[str, str]] = ()
    ) -> None:
        """Raises: ConfigError."""
        self._further = [Certificate(*pair, ca_file) for pair in further]
        key_file = key_file or cert_file
        self.files = (cert_file, key_file, ca_file) if ca_file else (cert_file, key_file)
        self._problem = ""
        self._has_renewed_cas = False
        self.contents = self._read()
        self.context, self.open_context = self._contexts(self.contents)
        self._by_name = self._index()

    def context_for(self, listener: str) -> ssl.SSLContext:
        """Return a listener's context. Probes and scrapers have no certificate, and their listener serves no data."""
        return self.open_context if listener == METRICS else self.context

    def renew(self) -> bool:
        """Switch to each pair that is new and usable, and return whether `context` has changed."""
        renewed = [each._renew_pair() for each in (self, *self._further)]
        if any(renewed):
            self._by_name = self._index()
        return renewed[0]

    def has_had_other_cas(self, successor: Certificate | None) -> bool:
        """Return whether this object may have admitted a client that `successor` would refuse."""
        return self._has_renewed_cas or (successor is not None and successor.contents[2:] != self.contents[2:])

    def _index(self) -> dict[str, Certificate]:
        """Return the first pair that has each host name or wildcard."""
        pairs = (self, *self._further) if self._further else ()
        return {name: each for each in reversed(pairs) for name in names_in(each.contents[0])}

    def _choose(self, is_open: bool, connection: ssl.SSLSocket | ssl.SSLObject, name: str | None, _: object) -> None:
        name = (name or "").lower().rstrip(".")
        found = self._by_name.get(name) or self._by_name.get(f"*.{name.partition('.')[2]}")
        if found is not None and found is not self:
            connection.context = found.open_context if is_open else found.context

    def _renew_pair(self) -> bool:
        """This compares contents, not times: renewal tools replace files, links or directories, and some keep dates."""
        try:
            contents = self._read()
            contexts = None if contents == self.contents else self._contexts(contents)
            self._problem = ""
            if contexts is None or self._read() != contents:  # the files may have changed again during the load
                return False
        except ConfigError as error:
            if str(error) != self._problem:
                self._problem = str(error)
                _log.warning("certificate.not_renewed", extra={"pid": os.getpid(), "reason": self._problem})
            return False
        self._has_renewed_cas |= contents[2:] != self.contents[2:]
        self.contents, (self.context, self.open_context) = contents, contexts
        _log.info("certificate.renewed", extra={"pid": os.getpid(), "path": self.files[0]})
        return True

    def _read(self) -> list[bytes]:
        try:
            return [read_bytes(path, FILE_MAX_BYTES) for path in self.files]
        except OSError as error:
            raise ConfigError(f"server.tls: cannot read {error.filename}: {error.strerror}") from None

    def _contexts(self, contents: list[bytes]) -> tuple[ssl.SSLContext, ssl.SSLContext]:
        context = self._load(is_open=False)
        if len(self.files) == 2:
            return context, context
        context.load_verify_locations(cadata=client_cas(contents[2], self.files[2]))
        context.verify_mode = ssl.CERT_REQUIRED
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # an intermediate CA can be trusted without its root
        # A resumed session earns a new ticket, so tickets would admit a client long after its certificate has expired.
        context.options |= ssl.OP_NO_TICKET
        context.num_tickets = 0
        return context, self._load(is_open=True)

    def _load(self, *, is_open: bool) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.options |= ssl.OP_NO_RENEGOTIATION  # so that a read never has to wait for a write, or the reverse
        # A client that has shut down its sending side still gets its response. HTTP's framing reveals truncation.
        context.options |= getattr(ssl, "OP_IGNORE_UNEXPECTED_EOF", 0)
        context.num_tickets = 1
        if self._further:
            context.sni_callback = partial(self._choose, is_open)
        with errors_in("server.tls", ConfigError):
            pem.load_pair(context, *self.files[:2])
        return context


def check_certificate(config: Config) -> Certificate | None:
    """Load the configured pair, or return None without TLS. Raises: ConfigError."""
    tls = config.server.tls
    return Certificate(tls.cert_file, tls.key_file, tls.client_ca_file, config.further_pairs) if tls.cert_file else None


def names_in(content: bytes) -> list[str]:
    """Return the DNS names of a file's first certificate, in lower case. An unreadable certificate has none."""
    from cryptography import x509

    try:
        extensions = x509.load_pem_x509_certificate(pem.certificates(content).encode()).extensions
        names = extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except ValueError, x509.ExtensionNotFound, x509.DuplicateExtension, x509.UnsupportedGeneralNameType:
        return []
    return [each.lower() for each in names.get_values_for_type(x509.DNSName)]


def client_cas(content: bytes, path: str = "the file") -> str:
    """Return the certificates in the content of `server.tls.client_ca_file`, as PEM. Raises: ConfigError."""
    subject = f"server.tls.client_ca_file: {path}"
    try:
        text = pem.certificates(content)
    except ValueError as error:
        raise ConfigError(f"{subject} {error}") from None
    if "-----BEGIN X509 CRL" in pem.text_of(content):
        raise ConfigError(f"{subject} holds a revocation list, which the server would not check; remove it")
    if len(text) > CLIENT_CAS_MAX_BYTES:
        raise ConfigError(f"{subject} holds over {CLIENT_CAS_MAX_BYTES >> 10} KiB of CAs; list only your clients' CAs")
    return text
