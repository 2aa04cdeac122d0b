"""Who may do what: ACLs, bucket policies and the public access block."""
