"""The certificate that commands, replication and the `aws` backend present to a server that asks for one."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from bleepstore.config.kinds import ConfigError, errors_in, setting
from bleepstore.config.paths.relative import FilePath
from bleepstore.util.frozen import frozen_dataclass
from bleepstore.util.text_files import read_bytes

if TYPE_CHECKING:
    from ssl import SSLContext

FILE_MAX_BYTES: Final = 1 << 20


@frozen_dataclass
class ClientCertificate:
    """Every method reads the files again, so that they can be renewed, and raises ConfigError if they are unusable."""

    cert_file: str = setting(
        "",
        FilePath(),
        "PEM file with the client certificate that commands, replication and the aws backend present to a server",
    )
    key_file: str = setting("", FilePath(), "PEM file with that certificate's private key; empty: it is in cert_file")

    def read(self) -> str:
        """Return the content of both files, which changes with a renewal, or "" if none is configured."""
        text = ""
        for name, path in (("cert_file", self.cert_file), ("key_file", self.key_file)):
            try:
                text += read_bytes(path, FILE_MAX_BYTES).decode("latin-1") if path else ""
            except OSError as error:
                raise ConfigError(f"client.{name}: cannot read {path}: {error.strerror}") from None
        return text

    def add_to(self, context: SSLContext) -> SSLContext:
        """Make a context present the certificate, if there is one, and return it."""
        if self.cert_file:
            from bleepstore.util import pem

            self.read()  # its errors name the setting
            with errors_in("client.cert_file", ConfigError):
                pem.load_pair(context, self.cert_file, self.key_file or self.cert_file)
        return context

    def check(self) -> None:
        if self.cert_file:
            self.add_to(_bare_context())
        elif self.key_file:
            raise ConfigError("client.cert_file: is needed as well as client.key_file")

    def paths(self) -> tuple[str, str] | None:
        """Return both paths for botocore, which hands them to OpenSSL for each connection."""
        if not self.cert_file:
            return None
        self.check()
        paths = self.cert_file, self.key_file or self.cert_file
        with suppress(OSError):
            if all(map(os.path.isfile, paths)):
                _bare_context().load_cert_chain(*paths)
                return paths
        raise ConfigError(
            "client.cert_file, client.key_file: the aws backend and backups need plain PEM files in UTF-8"
        )


NO_CERTIFICATE: Final = ClientCertificate()


def _bare_context() -> SSLContext:
    import ssl

    return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
