"""Commands that work on the data of a running server, such as `move-bucket` and `mv`."""
