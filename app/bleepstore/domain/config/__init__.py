"""Bucket configurations as values, with their rules: lifecycle, CORS, website, access logs and the public access block."""
