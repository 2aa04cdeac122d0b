"""S3 Select: SQL queries on one object. See specs/select.md, and decision 0061 for the design.

A worker imports only the modules at this level. `processes` starts the query processes, and `runner` speaks `protocol`
with them. The subpackages run in those processes, and need the extra "select":

* `sql/` parses a statement and builds a new one for DuckDB.
* `formats/` divides an object into batches of records.
* `engine/` runs the statement on each batch, and combines the results.

`metadata_query` needs the same extra, but belongs to the command `bleepstore query`. No server runs it.
"""
