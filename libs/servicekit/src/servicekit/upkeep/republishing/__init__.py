"""Publishing the present state of a database again, and noticing when the log needs it (`docs/adr/0048`)."""
