"""Django settings of the web service. Everything that varies between deployments comes from environment variables.

"The board" is the whole site, and "the console" its pages that show the Kafka cluster. The star import provides the settings
that all services share, such as COMMON_APPS and PUBLIC_URL, the address at which visitors reach the board.
"""

import hashlib
import os
import secrets
import sys
import tempfile
from pathlib import Path

from servicekit.config import board_mode
from servicekit.runtime import environment
from servicekit.settings import *
from tinykraft_wire.client.security import ClientSecurity

from board_web.base import server_locks  # noqa: F401 - it opens a file that the server's forked processes must inherit
from board_web.base.deployment import (
    control,
    group_filter,
    is_published_on_loopback,
    proxies,
    proxies_on_this_machine,
    read_secret_key,
    replaying_urls,
    services_off,
)
from board_web.forum.mail import smtp
from board_web.shared.uploads import locations

SERVICE = "board_web"
ASGI_APPLICATION = "board_web.asgi.application"
ROOT_URLCONF = "board_web.root_urls"
SERVER_HOOKS = [
    "board_web.accounts.keys.require",
    "board_web.server.startup.follow_site",
    "board_web.server.startup.refuse_debug_mode_for_club",
    "board_rules.reading.lease.follow",  # Keeps the cached policy of who may read which board current.
    "board_web.server.startup.start_threads",
]
# The server app comes first, so that its ASGI command `web` overrides servicekit's.
INSTALLED_APPS = [
    "board_web.server",
    "board_web.forum.pages",
    "board_web.kafka.learn",
    "board_web.forum.api_docs",
    "board_web.kafka.console",
    "board_web.accounts",
    "board_web.forum.counting",
    "board_web.base.site",
    "board_web.forum.moderation",
    "board_web.club.personal",
    "board_web.forum.mail",
    "board_web.club.staff",
    "board_web.forum.notifications",
    "board_web.forum.visits",
    "board_web.forum.saved",
    "board_web.forum.members",
    "board_web.forum.pictures",
    "board_web.club.importing",
    "board_web.club.exporting",
    "django.contrib.auth",
    "django.contrib.contenttypes",
    "django.contrib.sessions",
    "django.contrib.staticfiles",
    *COMMON_APPS,
    "board_rules.decisions",
    "servicekit.ids",
    "servicekit.outbox",
]
MIDDLEWARE = [
    "servicekit.rest.caching.CacheControlMiddleware",
    "servicekit.telemetry.middleware.TelemetryMiddleware",
    "servicekit.correlation.CorrelationMiddleware",
    "board_web.server.catching_up.SiteSettingsMiddleware",
    "board_web.server.cors.CorsMiddleware",
    "board_web.server.proxy_health.ProxyHealthMiddleware",
    "board_web.forum.pages.proxy_problems.ProxyProblemsMiddleware",
    "django.middleware.security.SecurityMiddleware",
    "board_web.forum.pages.middleware.TextGZipMiddleware",
    "servicekit.rest.conditions.ConditionsMiddleware",
    "django.middleware.http.ConditionalGetMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.locale.LocaleMiddleware",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
    "board_web.forum.pages.middleware.PagesMiddleware",
    "board_web.shared.ui.reading.ReadingMiddleware",
    "servicekit.rest.unknown_names.UnknownNamesMiddleware",
]
CORS_URLS_REGEX = r"""(?x)
      /v1/
    | / (?! (b|u)/ ) [a-z0-9-]+ /v1/  # Behind a service's name. The pages of a board or a member called v1 are not the API.
    | /api/ [a-z]+ \.json $           # The API's documents.
    | /pictures/ | /files/ | /members/ [0-9]+ /picture/  # An app fetches the private ones with its token.
"""
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "OPTIONS": {
            "loaders": [("django.template.loaders.cached.Loader", ["board_web.shared.ui.template_loader.Loader"])],
            "builtins": ["board_web.shared.ui.reversing"],
            "libraries": {"i18n": "board_web.shared.ui.translating"},
            "context_processors": [
                "board_web.shared.ui.context.page",
                "board_web.kafka.console.access.console",
                "board_web.forum.mail.views.page",
            ],
        },
    }
]
# Whether this process is `./board console`, which shows any cluster and has no board behind it.
# It selects the console's backend (`console.backend`), which is what the pages ask.
CONSOLE_IS_STANDALONE = os.environ.get("DJANGO_SETTINGS_MODULE") == "board_web.kafka.standalone.settings"
CONSOLE_SECURITY: ClientSecurity | None = None  # That command sets it from --command-config.
CONSOLE_GROUPS = group_filter()  # The consumer groups that the pages, the JSON and the metrics show.
DATABASES = {} if CONSOLE_IS_STANDALONE else {"default": environment.database()}
# Publishing an event must not auto-create its topic, which would have too few partitions and would delete old events.
OUTBOX_CREATES_TOPICS = False
REPUBLISH = "board_web.republishing.PUBLISHER"  # Describes how to publish the database's state to Kafka again.
QUEUE = "web-jobs"  # The Celery queue.
LOW_MEMORY = sys.argv[1:2] == ["all_in_one"]  # That command is for machines with little memory, so its caches are smaller.
# Whether responses are cached. In debug mode a saved template or view must show at once.
RESPONSE_CACHE = environment.choice("BOARD_CACHE", ("ON", "OFF"), "ON") == "ON" and not DEBUG

# How many streams of /v1/changes one process of web serves at once.
CHANGE_STREAMS_MAX = environment.whole_number("BOARD_CHANGE_STREAMS", 100, smallest=1, largest=10_000)
SERVER_PROCESSES = 2  # By default the server has one process for each core, up to this many.

ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
COMMENT_URL = environment.url("COMMENT_URL", ("http", "https"), "http://127.0.0.1:8002")
POPULAR_URL = environment.url("POPULAR_URL", ("http", "https"), "http://127.0.0.1:8003")
READ_VIEW_URL = environment.url("READ_VIEW_URL", ("http", "https"), "http://127.0.0.1:8004")
SEARCH_URL = environment.url("SEARCH_URL", ("http", "https"), "http://127.0.0.1:8005")
NOTIFICATION_URL = environment.url("NOTIFICATION_URL", ("http", "https"), "http://127.0.0.1:8007")
SERVICES_OFF = services_off()  # Unlike a service that is down, these are never asked, and their absence is no fault.
# Maps each consumer group that can replay dead letters to the setting with its service's URL.
REPLAYING = {"popular": "POPULAR_URL", "read-view": "READ_VIEW_URL", "search": "SEARCH_URL", "notification": "NOTIFICATION_URL"}
USERS_REPLAYING = replaying_urls()  # The same for the services that users have added, with the URLs themselves.

LANGUAGE_CODE = "ko"
LANGUAGES = [("ko", "한국어"), ("en", "English")]
LANGUAGE_COOKIE_NAME = "language"
# `site.zone` changes TIME_ZONE to the choice of staff. BOARD_ZONE keeps its value.
TIME_ZONE = BOARD_ZONE = environment.zone("BOARD_ZONE", "Asia/Seoul")
ZONE_IS_FIXED = bool(os.environ.get("BOARD_ZONE"))

# The server collects its static files into a temporary directory at startup, and removes it on exit.
STATIC_URL = "/static/"
STATIC_ROOT = Path(tempfile.gettempdir()) / f"board-web-{secrets.token_hex(8)}"
_uploads = environment.text("BOARD_UPLOADS", "uploads")
STORAGES = {
    "default": locations.bucket_settings(_uploads) if locations.is_url(_uploads) else {"BACKEND": locations.DIRECTORY_BACKEND},
    "staticfiles": {"BACKEND": "board_web.forum.pages.storage.PagesStorage"},
}
# Uploads. No web server may publish this directory, because a view checks who may see each file.
MEDIA_ROOT = Path("uploads" if locations.is_url(_uploads) else _uploads).absolute()
FILE_UPLOAD_PERMISSIONS, FILE_UPLOAD_DIRECTORY_PERMISSIONS = 0o600, 0o700
FILE_UPLOAD_HANDLERS = ["board_web.forum.pictures.files.NamelessUploadHandler"]
# These keep files that no text uses from being removed (`forum.pictures.holds`).
PICTURE_OWNER_IS_HELD = "board_web.club.importing.holds.is_held"
PICTURE_REPORTED_OWNERS = "board_web.forum.moderation.reports.owner_ids_of_picture"
PICTURE_QUOTA_MB = environment.whole_number("BOARD_PICTURE_QUOTA_MB", 500, smallest=0, largest=1_000_000)

if DEBUG:  # Templates and static files are read from their sources at each request.
    MIDDLEWARE.insert(0, "servicekit.rest.debug_pages.DebugPagesMiddleware")
    MIDDLEWARE.insert(1, "board_web.forum.pages.source_files.SourceFilesMiddleware")
    TEMPLATES[0]["OPTIONS"]["loaders"] = ["board_web.shared.ui.template_loader.Loader"]
    STORAGES["staticfiles"] = {"BACKEND": "django.contrib.staticfiles.storage.StaticFilesStorage"}

SECRET_KEY = read_secret_key()
AUTH_USER_MODEL = "accounts.User"
PASSWORD_HASHERS = ["board_web.accounts.hashers.Argon2"]
AUTH_PASSWORD_VALIDATORS = [
    {"NAME": "board_web.accounts.passwords.UnlikeTheName"},
    {"NAME": "board_web.accounts.passwords.MinimumLength"},
    {"NAME": "board_web.accounts.passwords.Uncommon"},
]
LOGIN_URL = "/login"
PASSWORD_RESET_TIMEOUT = 24 * 3600  # The texts of pages and mails repeat this duration.
SMTP, DEFAULT_FROM_EMAIL = smtp.server(), smtp.sender()
# Who may sign up. A changed value applies at the next start, until staff choose another. Empty keeps the stored choice.
_SIGN_UP_MODES = ("OPEN", "INVITATION", "CLOSED")
SIGN_UP = environment.choice("BOARD_SIGN_UP", _SIGN_UP_MODES, "").lower() if os.environ.get("BOARD_SIGN_UP") else ""
# "club" hides Kafka from members, "learner" shows it (`site.mode`). It overrides the choice of staff; empty lets them choose.
MODE = board_mode.read()
# Browsers send a host's cookies to all its ports, so the cookie names must differ between boards on one machine. A copy of a
# board has the same SECRET_KEY as its original, and so needs BOARD_COOKIE_SUFFIX to differ.
_cookie_id = hashlib.sha256((SECRET_KEY + os.environ.get("BOARD_COOKIE_SUFFIX", "")).encode()).hexdigest()[:8]
SESSION_COOKIE_NAME, CSRF_COOKIE_NAME = f"session_{_cookie_id}", f"csrf_{_cookie_id}"
CSRF_FAILURE_VIEW = "board_web.forum.pages.views.accounts.csrf_failure"
SESSION_ENGINE = "board_web.accounts.sessions"
SESSION_COOKIE_AGE = 30 * 24 * 3600

# Without a PUBLIC_URL, absolute links begin with this URL, at which the board's own machine reaches the pages.
LOCAL_URL = environment.url("BOARD_LOCAL_URL", ("http", "https"), os.environ.get("WEB_URL") or "http://127.0.0.1:8000")
# Forms from the public URL are accepted even if a proxy does not pass the Host header on.
CSRF_TRUSTED_ORIGINS = [PUBLIC_URL] if PUBLIC_URL else []
# The proxies whose X-Forwarded headers are trusted. If there are any, the board is reachable from other machines.
PROXIES = [*proxies(), *(proxies_on_this_machine() if PUBLIC_URL else [])]

# Whether the console is public only because the container is reachable from this machine alone.
CONSOLE_IS_LOCAL = is_published_on_loopback() and not PROXIES and not os.environ.get("BOARD_CONSOLE")
# Whether everybody may read the console, not staff alone.
CONSOLE_IS_PUBLIC = CONSOLE_IS_LOCAL or environment.choice("BOARD_CONSOLE", ("EVERYBODY", "STAFF"), "STAFF") == "EVERYBODY"
# Whether the operator has restricted the console to staff, which also holds in learner mode.
CONSOLE_IS_FOR_STAFF = bool(os.environ.get("BOARD_CONSOLE")) and not CONSOLE_IS_PUBLIC
# Whether lessons, drills and event details are also for staff only, because a public board's members do not need them.
KAFKA_IS_FOR_STAFF = bool(PUBLIC_URL) and not CONSOLE_IS_PUBLIC
# Under Docker Compose, the brokers' addresses outside their containers; pages show other commands there. Elsewhere empty.
COMPOSE_BROKERS = os.environ.get("BOARD_COMPOSE_BROKERS", "")
# Under the Helm chart, the name of the release. Elsewhere empty.
HELM_RELEASE = os.environ.get("BOARD_IN_KUBERNETES", "")
# The board's data directory, for the page about its health. Empty where this process does not have it.
DATA_DIRECTORY = os.environ.get("BOARD_DATA", "")

# The port on which the process supervisor, or the container `drills`, starts drills (failure experiments), or None.
CONTROL = control()
# Under the supervisor, the first user to sign up is at the machine and becomes staff (ADR 0033). A container cannot know that.
FIRST_IS_STAFF = CONTROL is not None and not PROXIES and not COMPOSE_BROKERS
# HSTS for other names of the same domain is not for this service to decide.
SILENCED_SYSTEM_CHECKS = ["security.W005", "security.W021"]
SILENCED_SYSTEM_CHECKS += ["templates.W003"]  # The template library `i18n` replaces Django's on purpose.
SILENCED_SYSTEM_CHECKS += ["servicekit.W011"]  # The command `web` replaces servicekit's on purpose.
# Behind a proxy the board requires HTTPS, unless its public URL uses plain HTTP.
if PROXIES and not PUBLIC_URL.startswith("http://"):
    SECURE_SSL_REDIRECT = True
    SECURE_REDIRECT_EXEMPT = ["^livez$", "^readyz$", "^v1/site$"]  # Nightly backups ask for the site over plain HTTP.
    if PUBLIC_URL:
        SECURE_SSL_HOST = PUBLIC_URL.removeprefix("https://")
        # Programs on the board's machine get their tokens at this service's own port, as they use the other services.
        SECURE_REDIRECT_EXEMPT += ["^v1/"]
    SECURE_HSTS_SECONDS = 30 * 24 * 3600
    SESSION_COOKIE_SECURE = CSRF_COOKIE_SECURE = True
else:
    # With plain HTTP, on the local machine or in a private network, a browser would not send secure cookies.
    SILENCED_SYSTEM_CHECKS += ["security.W004", "security.W008", "security.W012", "security.W016"]
# Erasing deleted content (a purge) rewrites PostgreSQL tables under a lock. It gives up when a request has waited this long,
# so that new posts are still listed within 2 s.
PURGE_BLOCKING_SECONDS = 1.3
