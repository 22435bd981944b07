"""The HTTP server of the web process: uvicorn, its limits, and the ASGI applications in front of Django."""

import sys

# uvicorn would load watchfiles and its native library for a reloader that we do not use. None makes that optional import fail.
sys.modules.setdefault("uvicorn.supervisors.watchfilesreload", None)  # type: ignore[arg-type]
