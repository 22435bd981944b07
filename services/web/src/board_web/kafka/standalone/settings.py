"""Django settings of the console without a board: those of web, without its database, sessions and other pages."""

import secrets

import tzlocal

from board_web.settings import *

ROOT_URLCONF = "board_web.kafka.standalone.urls"
SERVER_HOOKS = []
# Another site can point its own name at this machine (DNS rebinding), so no other name is served.
ALLOWED_HOSTS = ["127.0.0.1", "localhost", "[::1]"]
MIDDLEWARE = [
    "servicekit.rest.caching.CacheControlMiddleware",
    "django.middleware.security.SecurityMiddleware",
    "django.middleware.locale.LocaleMiddleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
    "board_web.kafka.standalone.pages.ConsoleMiddleware",
    "django.middleware.common.CommonMiddleware",
    "board_web.forum.pages.source_files.SourceFilesMiddleware",
]
TEMPLATES[0]["OPTIONS"]["context_processors"] = ["board_web.kafka.standalone.pages.context"]
STORAGES["staticfiles"] = {"BACKEND": "django.contrib.staticfiles.storage.StaticFilesStorage"}
SECRET_KEY = secrets.token_urlsafe(50)
MODE = "learner"
REPLAYING = {}
LANGUAGE_CODE = "en"
try:
    TIME_ZONE = tzlocal.get_localzone_name() or "UTC"
except (LookupError, ValueError):  # The machine's settings name no zone, or several.
    TIME_ZONE = "UTC"

LOGGING["formatters"]["plain"] = {"()": "servicekit.runtime.logs.PlainFormatter"}
LOGGING["handlers"]["stderr"] |= {"formatter": "plain", "level": "WARNING"}
