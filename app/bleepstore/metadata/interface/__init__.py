"""The required parts of the `MetadataStore` interface, by subject. `metadata.base` combines and exports them."""
