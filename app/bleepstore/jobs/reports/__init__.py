"""Reports about a bucket's objects: inventories and storage class analyses, their configurations and their schedule."""
