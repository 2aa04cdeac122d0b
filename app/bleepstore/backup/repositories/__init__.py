"""The kinds of backup repository: a `directory`, or a bucket in `s3`. `opening` chooses between them."""
