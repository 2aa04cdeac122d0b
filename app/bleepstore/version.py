"""The version of this package. After changing it, run `make version` to update the Helm chart, schemas and docs."""

__version__ = "0.41.0"
