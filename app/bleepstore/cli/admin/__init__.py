"""`bleepstore admin`: commands that call the administration API of a running server."""
