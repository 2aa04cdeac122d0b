"""The parts of the `MetadataStore` interface, one module for each subject. `metadata.base` combines them."""
