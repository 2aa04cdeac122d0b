"""What browsers use: CORS and static websites."""
