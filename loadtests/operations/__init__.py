"""`make compare-operations`: `table` lists the operations, `templates` makes their requests, and `timing` times them."""
