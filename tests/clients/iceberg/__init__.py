"""Spark, DuckDB, PyIceberg and ClickHouse on the Iceberg catalogue, with the settings that the manual prints."""
