"""The methods that every `MetadataStore` must implement, split into one module for each subject.

The module `metadata.base` combines them into one interface and exports it.
"""
