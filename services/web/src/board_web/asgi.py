"""The ASGI application, which `manage.py web`, `manage.py runserver` and `uvicorn board_web.asgi:application` all serve."""

import os

from board_web.server.application import web

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "board_web.settings")
application = web
