"""The web console: a Flask application that is a client of the S3 pipeline and the admin API. See DESIGN.md."""
