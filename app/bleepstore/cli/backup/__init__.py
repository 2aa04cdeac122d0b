"""`bleepstore backup` and `bleepstore restore`, with backup repositories in a directory or an S3 bucket."""
