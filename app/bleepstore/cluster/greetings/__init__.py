"""What nodes tell each other about themselves, and the decisions that follow from it."""
