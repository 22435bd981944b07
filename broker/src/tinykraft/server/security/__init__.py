"""A listener's TLS certificates, the mapping from certificates to users, and the operations that a client may perform."""
