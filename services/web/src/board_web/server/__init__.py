"""The HTTP server of the web process: uvicorn, its limits, and the ASGI applications in front of Django."""
