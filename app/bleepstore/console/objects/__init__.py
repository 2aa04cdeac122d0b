"""The pages that browse, search, transfer, preview and change objects."""
