"""The IAM policy language: parsing and evaluating bucket policies and identity policies."""
