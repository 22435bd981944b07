"""Two databases with an outbox, a replica that is always empty, a transaction for each request, and no Kafka."""

SECRET_KEY = "only for tests"
ROOT_URLCONF = "admin_project.urls"
STATIC_URL = "static/"
INSTALLED_APPS = [f"django.contrib.{name}" for name in ("admin", "auth", "contenttypes", "sessions", "messages")]
INSTALLED_APPS += ["servicekit", "servicekit.outbox", "servicekit.inbox", "admin_project"]
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.locale.LocaleMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
]
_PROCESSORS = [
    "django.template.context_processors.request",
    "django.contrib.auth.context_processors.auth",
    "django.contrib.messages.context_processors.messages",
]
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "APP_DIRS": True,
        "OPTIONS": {"context_processors": _PROCESSORS},
    }
]
DATABASES = {
    alias: {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:", "ATOMIC_REQUESTS": True}
    for alias in ("default", "orders", "replica")
}
DATABASE_ROUTERS = ["admin_project.settings.Router"]
OUTBOX_DATABASES = ["default", "orders"]
INBOX_GROUP = "billing"
TIME_ZONE = "UTC"


class Router:
    def db_for_read(self, model, **hints):
        return "replica" if model._meta.app_label.startswith("servicekit") else "default"
