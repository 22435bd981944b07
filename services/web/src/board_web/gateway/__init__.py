"""The API gateway: serves the public routes of all services at the address of the pages (ADR 0159)."""
