"""The rqlite voters that a supervisor runs: their processes, files, joins and repairs. See ../DESIGN.md."""
