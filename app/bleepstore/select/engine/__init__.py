"""The query process: its limits, its DuckDB database, and the execution of a query in batches."""
