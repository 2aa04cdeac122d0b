"""Bucket configurations and their validation: lifecycle, CORS, website, access logging and public access block."""
