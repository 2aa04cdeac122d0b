"""The backend that stores each blob as a file."""
