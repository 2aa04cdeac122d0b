"""The optional parts of the `MetadataStore` interface, one module for each feature."""
