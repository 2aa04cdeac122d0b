"""A bucket's Iceberg catalogue: its namespaces, tables and views."""
