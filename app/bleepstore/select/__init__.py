"""S3 Select: SQL queries on one object. See specs/select.md, and decision 0061 for the design.

A worker imports only the modules at this level. `runner` starts a process for each query, and speaks `protocol` with
it. The subpackages run in that process, and need the extra bleepstore[select]:

* `sql/` parses a statement and builds a new one for DuckDB.
* `formats/` divides an object into batches of records.
* `engine/` runs the statement on each batch, and combines the results.
"""
