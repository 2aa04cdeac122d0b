"""TLS: sessions, the renewal of certificates, and client certificates."""
