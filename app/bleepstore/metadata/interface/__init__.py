"""The required parts of the `MetadataStore` interface, one module for each subject. Import them from `metadata.base`."""
