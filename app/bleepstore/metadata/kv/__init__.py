"""`MetadataStore` implemented on an ordered key-value store.

`keyspace` defines the interface that an engine provides, and `layout` describes the rows.
"""
