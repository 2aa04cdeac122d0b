"""`MetadataStore` implemented over an ordered key-value store (`keyspace`). `layout` describes the rows."""
