"""Server-side encryption: choosing the method, managing data keys, and encrypting blobs."""
