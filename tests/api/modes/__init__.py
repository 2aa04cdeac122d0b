"""What each state of a store refuses."""
