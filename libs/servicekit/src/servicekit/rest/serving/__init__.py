"""The parts of the HTTP server, uvicorn. `servicekit.rest.server` assembles them, and the web service shares some (ADR 0180)."""
