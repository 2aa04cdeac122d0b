"""Transfers many objects in one request, by downloading a tar or ZIP archive or by extracting an uploaded tar."""
