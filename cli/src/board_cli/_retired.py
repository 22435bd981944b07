"""Names that only released programs need. `_aliases.py` leads to them."""

# The timeouts of a purge's requests to the workers, which run no steps (ADR 0148).
ACCEPT_SECONDS = 5.0
SILENCE_SECONDS = 3600.0
