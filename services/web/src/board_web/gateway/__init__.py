"""The API gateway, in front of Django: it answers repeated reads from a cache, and forwards requests to the other services."""
