"""The HTTP server of a service, uvicorn. The module `server` assembles the parts, and the web service shares some (ADR 0180)."""
