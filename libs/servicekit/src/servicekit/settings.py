"""The Django settings that all services have in common. Everything that varies comes from the environment.

A service's settings module begins with `from servicekit.settings import *`, and sets at least SERVICE and INSTALLED_APPS.
"""

import secrets
from typing import Any

from servicekit.config import cors_origins, debug_mode, host_names, public_url, rest_settings
from servicekit.runtime import environment

# It tells a service from another project, where names such as JOBS or REPUBLISH may mean something else.
SERVICEKIT_SERVICE = True
SERVICE = ""
"""The name of the service's package. Its paths are in `<SERVICE>.urls`, its Celery tasks in `<SERVICE>.tasks`."""

SECRET_KEY = environment.text("DJANGO_SECRET_KEY", secrets.token_urlsafe(50))
DEBUG = debug_mode.is_on()
ALLOWED_HOSTS = host_names.allowed()
# The board's public address. It is empty when the board only runs locally.
PUBLIC_URL = public_url.read()
ALLOWED_HOSTS += public_url.hosts(PUBLIC_URL)
ROOT_URLCONF = "servicekit.urls"

COMMON_APPS = [
    "rest_framework",
    "drf_spectacular",
    "servicekit",
    "servicekit.service",
    "servicekit.db",
    "servicekit.upkeep.erasing",
]
"""The apps that every service needs. Begin INSTALLED_APPS with them."""
MIDDLEWARE = [
    "servicekit.rest.caching.CacheControlMiddleware",
    "servicekit.telemetry.middleware.TelemetryMiddleware",
    "servicekit.correlation.CorrelationMiddleware",
    "servicekit.rest.cors.CorsMiddleware",
    "django.middleware.security.SecurityMiddleware",
    "django.middleware.common.CommonMiddleware",
    "servicekit.rest.conditions.ConditionsMiddleware",
    "servicekit.rest.unknown_names.UnknownNamesMiddleware",
]
"""The middleware that every service needs. Append your own to it."""
# These warnings of `manage.py check --deploy` do not apply to a JSON API with tokens: it has no page to be framed (W002), and no
# cookie for CSRF (W003). HTTPS and HSTS are left to the reverse proxy (W004, W008).
SILENCED_SYSTEM_CHECKS = ["security.W002", "security.W003", "security.W004", "security.W008"]
TEMPLATES: list[dict[str, Any]] = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}]

DATABASES: dict[str, dict[str, Any]] = {}
"""Django's databases. A service that keeps rows sets `{"default": environment.database()}`."""
# The most connections that one server or worker opens to PostgreSQL. With None, every thread keeps a session of its own.
DATABASE_POOL_SIZE: int | None = environment.whole_number("BOARD_DB_POOL_SIZE", 4, smallest=1, largest=100)
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
# A migration of a large table may take longer than a request's statement; its wait for a lock stays bounded.
MIGRATIONS_LIFT_STATEMENT_TIMEOUT = True
# How long a purge (erasing deleted data) may lock a PostgreSQL table, even if requests fail meanwhile. With 0 it gives way.
PURGE_LOCK_SECONDS = environment.whole_number("BOARD_PURGE_LOCK_SECONDS", 0, smallest=0, largest=86_400)
# Staff retry and drop dead letters in the console, from their topics. So the inbox's worker does not warn of them.
CONSOLE_HAS_DEAD_LETTERS = True

USE_TZ = True
TIME_ZONE = "UTC"
APPEND_SLASH = False
# How long an HTTP server goes on serving its open keep-alive connections after SIGTERM.
DRAIN_SECONDS = environment.whole_number("BOARD_DRAIN_SECONDS", 0, smallest=0, largest=300)
SERVER_PROCESSES = 1  # A server has this many processes if there are as many cores. BOARD_SERVER_PROCESSES overrides it.
SERVER_HOOKS: list[str] = []
"""The dotted names of functions that a server calls once, before its first request."""
REQUEST_BYTES_MAX = 1 << 20
DATA_UPLOAD_MAX_MEMORY_SIZE = REQUEST_BYTES_MAX

REST_FRAMEWORK, SPECTACULAR_SETTINGS = rest_settings.REST_FRAMEWORK, rest_settings.SPECTACULAR_SETTINGS

# Calls from pages of other origins (`servicekit.rest.cors`). CORS_ALLOW_CREDENTIALS stays off, so they cannot use cookies.
CORS_ALLOWED_ORIGINS = cors_origins.named()
CORS_ALLOWS_LOOPBACK = cors_origins.is_learners_local_board()
CORS_URLS_REGEX = "/v1/"
CORS_PREFLIGHT_MAX_AGE = 600
CORS_ALLOW_HEADERS = [
    "accept",
    "authorization",
    "cache-control",
    "content-type",
    "idempotency-key",
    "if-match",
    "if-none-match",
    "if-unmodified-since",
    "last-event-id",
    "prefer",
    "traceparent",
    "tracestate",
    "user-agent",
    "x-correlation-id",
    "x-requested-with",
]
CORS_EXPOSE_HEADERS = [
    "Allow",
    "Content-Disposition",
    "ETag",
    "Location",
    "Preference-Applied",
    "Retry-After",
    "WWW-Authenticate",
    "X-Correlation-Id",
    "X-Evicted-Below",
    "X-Projection-Age-Ms",
    "X-Projection-Lag-Ms",
    "X-Source",
    "X-Unknown-Names",
    "X-Version",
]

LOG_LEVELS = ("DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL")
LOGGING: dict[str, Any] = {
    "version": 1,
    "disable_existing_loggers": False,
    "formatters": {"json": {"()": "servicekit.runtime.logs.JsonFormatter"}},
    "filters": {"outages": {"()": "servicekit.runtime.logs.OutageAnswers"}},
    "handlers": {"stderr": {"class": "logging.StreamHandler", "formatter": "json"}},
    "root": {"handlers": ["stderr"], "level": environment.choice("LOG_LEVEL", LOG_LEVELS, "INFO")},
    "loggers": {"django.request": {"level": "ERROR", "filters": ["outages"]}},
}

if DEBUG:
    ALLOWED_HOSTS = host_names.local()
    MIDDLEWARE.insert(0, "servicekit.rest.debug_pages.DebugPagesMiddleware")
    DEFAULT_EXCEPTION_REPORTER_FILTER = "servicekit.rest.debug_pages.SecretsFilter"
    DRAIN_SECONDS = 0  # A restart must be quick, and no other replica takes over.
    # Unless the loaders are named, Django caches templates.
    TEMPLATES[0] |= {"APP_DIRS": False, "OPTIONS": {"loaders": ["django.template.loaders.app_directories.Loader"]}}
    LOGGING["formatters"]["plain"] = {"()": "servicekit.runtime.logs.PlainFormatter"}
    LOGGING["handlers"]["stderr"]["formatter"] = "plain"
    LOGGING["loggers"]["django"] = {"handlers": [], "level": "INFO"}  # Django's own handler would print each line again.

KAFKA_BOOTSTRAP_SERVERS = environment.bootstrap_servers("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:9092", file="BOARD_KAFKA_CONFIG")
KAFKA_PREFERS_CONSUMER_PROTOCOL = True  # use the group protocol of KIP-848 where the cluster has it
# The inbox (the consumer of events) treats a missing topic as an outage, because the setup creates all topics beforehand.
INBOX_NEEDS_ALL_TOPICS = True
# The outbox keeps each key in its partition by a recorded history of partition counts. It refuses a topic with more partitions
# than recorded: only the board's setup adds partitions, so that history must have been lost.
OUTBOX_NEEDS_PARTITION_HISTORY = True
# Under Compose our own brokers run with `--short-waits`, so a long wait delays nothing (ADR 0127).
_FETCH_WAIT_MS = 4000 if environment.text("BOARD_COMPOSE_BROKER_IMAGE", "none") == "board/broker" else 500
KAFKA_FETCH_WAIT_MS = environment.whole_number("KAFKA_FETCH_WAIT_MS", _FETCH_WAIT_MS, smallest=1, largest=30_000)
KAFKA_COMMIT_INTERVAL_MS = environment.whole_number("BOARD_COMMIT_INTERVAL_MS", 2000, smallest=1, largest=10_000)
VALKEY_URL = environment.valkey_url("VALKEY_URL", environment.DEFAULT_VALKEY_URL, "VALKEY_PASSWORD_FILE")

GROUP = ""
"""The name of the service's Kafka consumer group."""
REBUILD: str | None = None
"""For a read model in database rows: the dotted name of its `servicekit.consuming.Rebuild`, for `manage.py rebuild`."""
JOBS: dict[str, int] = {}
"""The periodic jobs: the name of each Celery task, with the seconds between two runs."""
QUEUE = ""  # The name of the service's Celery queue, if not SERVICE-jobs.
