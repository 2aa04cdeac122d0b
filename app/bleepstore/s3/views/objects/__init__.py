"""Views for the operations on objects and multipart uploads."""
