"""The launch of `bleepstore server`, which has MinIO's defaults, its certificate directory, and its drives or URLs."""

from __future__ import annotations

import os
from dataclasses import replace

from bleepstore.config import Config
from bleepstore.config.minio import data_dir as minio_data, options as minio
from bleepstore.config.sources.readers import DATA_DIR
from bleepstore.minio import certs_dir
from bleepstore.minio.launch import Loaded, ServeLaunch
from bleepstore.observe.terminal import notify


class ServerLaunch(ServeLaunch):
    """`directories` are the command's arguments, and `certificates` is its --certs-dir."""

    def __init__(
        self,
        arguments: list[str],
        overrides: dict[str, str],
        path: str | None,
        directories: list[str],
        certificates: str | None,
        *,
        is_for_bitnami: bool,
    ) -> None:
        super().__init__(arguments, overrides, path)
        self._defaults, self._takes_over = minio.DEFAULTS, DATA_DIR in overrides
        self._data_dir_flag, self._keeps_restrictions = None, True
        self._has_urls = minio.has_urls(directories)
        if self._has_urls:
            from bleepstore.minio.distributed.settings import FromUrls

            self._implied = FromUrls(minio.volumes(directories), minio.ARGUMENTS if directories else minio.VOLUMES)
        self._certs_dir = directory = certificates or _usual_certs_dir(is_for_bitnami=is_for_bitnami)
        # Look now, because only root can read /root. A closed home directory, as under systemd's ProtectHome, is no
        # sign of a certificate.
        if directory and (certificates or os.path.lexists(directory)) and (reason := certs_dir.why_no_https(directory)):
            self._no_https = (
                f"{reason}. HTTPS needs {minio.CERT_FILE} and {minio.KEY_FILE} there; for HTTP, remove both"
            )
        if not certificates and (pair := minio.pair_in(directory)):
            self._defaults = minio.DEFAULTS | pair  # any setting of ours takes precedence
            self.arguments = ["server", f"--certs-dir={directory}", *arguments[1:]]  # a restart has another home

    def finish(self, config: Config, sources: dict[str, str]) -> Loaded:
        super().finish(config, sources)
        for line in minio_data.skipped_directory_warnings(config, self._minio_buckets):
            notify(line)
        return minio_data.with_directory_buckets(config, taken=self._minio_buckets), sources

    def reread(self) -> Config:
        return minio_data.with_directory_buckets(super().reread(), taken=self._minio_buckets)

    def _adapt(self, config: Config) -> Config:
        if self._certs_dir:
            config = certs_dir.with_certificates(config, self._certs_dir)
            if os.environ.get(used := minio.BITNAMI_CERTS_VARIABLE) == self._certs_dir:
                ignored = tuple(each for each in config.ignored_variables if each != used)
                config = replace(config, ignored_variables=ignored)
        return replace(config, is_like_minio=True)

    def _record_node(self, config: Config, sources: dict[str, str]) -> None:
        """Record the settings of `server URL…` for the other commands."""
        if not self._has_urls:
            super()._record_node(config, sources)
            return
        from bleepstore.cluster.greetings import derived_secret
        from bleepstore.minio.distributed.settings import record

        record(config, self._data_dir())
        if sources["cluster.secret"] == derived_secret.DERIVED:
            notify(derived_secret.ADVICE)


def _usual_certs_dir(*, is_for_bitnami: bool) -> str | None:
    """Return the directory in which MinIO would look without --certs-dir, unless it is known not to exist."""
    directory = minio.CERTS_DIR
    if is_for_bitnami:
        directory = minio.with_env_file(os.environ).get(minio.BITNAMI_CERTS_VARIABLE) or minio.BITNAMI_CERTS_DIR
    directory = os.path.expanduser(directory)
    try:
        os.lstat(directory)
    except OSError as error:
        return directory if isinstance(error, PermissionError) else None
    return directory
