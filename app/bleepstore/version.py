"""The version of this package. After a change, `make version` copies it into the chart, the schemas and the manual."""

__version__ = "0.5.0"
