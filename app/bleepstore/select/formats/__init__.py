"""Readers for CSV, JSON and Parquet, which hand an object to DuckDB in batches of whole records."""
