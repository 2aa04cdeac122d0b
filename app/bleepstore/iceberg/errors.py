"""The catalogue's errors. Clients choose their exception by the status and by the class's name.

Messages that end without a full stop have the wording that Iceberg's compatibility tests expect.
"""

from __future__ import annotations

from bleepstore.domain.errors import S3Error


class IcebergError(S3Error):
    pass


class BadRequestException(IcebergError, status=400):
    pass


class IllegalArgumentException(BadRequestException, status=400):
    pass


class NoSuchWarehouseException(IcebergError, status=404):
    pass


class NoSuchNamespaceException(IcebergError, status=404):
    pass


class NoSuchTableException(IcebergError, status=404):
    pass


class NoSuchViewException(IcebergError, status=404):
    pass


class UnsupportedOperationException(IcebergError, status=406):
    pass


class AlreadyExistsException(IcebergError, status=409):
    pass


class NamespaceNotEmptyException(IcebergError, status=409):
    pass


class CommitFailedException(IcebergError, status=409):
    """The commit has certainly not happened. The client may delete the files that it has written for it."""


class UnprocessableEntityException(IcebergError, status=422):
    pass


class CommitStateUnknownException(IcebergError, status=500):
    """The commit may have happened. Clients then keep their files, and do not send it again."""


class ServiceFailureException(IcebergError, status=500):
    """A pointer or a metadata file is missing or damaged. After a 404, a client would take the name to be free."""
