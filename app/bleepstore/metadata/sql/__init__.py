"""The schema and the SQL statements that embedded SQLite and rqlite share."""
