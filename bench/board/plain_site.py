"""A plain Django REST framework project in one file: one model on SQLite, with no login and no events.

`./board bench api` compares the board with it. Run as a program, it creates its table in the working directory, with
a number of copies of a post in JSON. PLAIN_SITE chooses the configuration: `default` has the settings of `startproject` without
debug mode, `tuned` those of TUNED, and `cached` adds Django's `cache_page` to those, and so serves stale data.
"""

import json
import os
import secrets
import sys

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, models
from django.utils.decorators import method_decorator
from django.views.decorators.cache import cache_page

SQLITE = {"init_command": "PRAGMA journal_mode=WAL", "transaction_mode": "IMMEDIATE", "timeout": 30}
DATABASE = {"ENGINE": "django.db.backends.sqlite3", "NAME": "plain.db", "OPTIONS": SQLITE}
DEFAULT = {
    "INSTALLED_APPS": ["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions", "rest_framework"],
    "MIDDLEWARE": [
        "django.middleware.security.SecurityMiddleware",
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.common.CommonMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
        "django.contrib.messages.middleware.MessageMiddleware",
        "django.middleware.clickjacking.XFrameOptionsMiddleware",
    ],
    "DATABASES": {"default": DATABASE},
}
TUNED = {
    "MIDDLEWARE": ["django.middleware.security.SecurityMiddleware", "django.middleware.common.CommonMiddleware"],
    "DATABASES": {"default": DATABASE | {"CONN_MAX_AGE": None}},
    "REST_FRAMEWORK": {
        "DEFAULT_RENDERER_CLASSES": ["rest_framework.renderers.JSONRenderer"],
        "DEFAULT_AUTHENTICATION_CLASSES": [],
        "UNAUTHENTICATED_USER": None,
    },
}
# By default the cache keeps only 300 responses. Here none is evicted or expires during a benchmark.
CACHE = {"BACKEND": "django.core.cache.backends.locmem.LocMemCache", "OPTIONS": {"MAX_ENTRIES": 1_000_000}}
CACHE_SECONDS = 3600
CACHED = TUNED | {"CACHES": {"default": CACHE}}
CHOSEN = {"default": DEFAULT, "tuned": TUNED, "cached": CACHED}[os.environ.get("PLAIN_SITE", "default")]
settings.configure(SECRET_KEY=secrets.token_hex(32), ALLOWED_HOSTS=["127.0.0.1"], ROOT_URLCONF=__name__, **CHOSEN)
application = get_wsgi_application()

from rest_framework import pagination, routers, serializers, viewsets  # noqa: E402 - they read the settings


class Post(models.Model):
    board_id = models.BigIntegerField()
    title = models.CharField(max_length=200)
    content = models.TextField()
    created_at = models.DateTimeField(auto_now_add=True)
    modified_at = models.DateTimeField(auto_now=True)

    class Meta:
        app_label = "plain"


class PostSerializer(serializers.ModelSerializer):
    class Meta:
        model = Post
        fields = "__all__"


class NewestFirst(pagination.CursorPagination):
    ordering = "-id"
    page_size = 20


class Posts(viewsets.ModelViewSet):
    queryset = Post.objects.all()
    serializer_class = PostSerializer
    pagination_class = NewestFirst


@method_decorator(cache_page(CACHE_SECONDS), name="dispatch")
class CachedPosts(Posts):
    pass


router = routers.SimpleRouter(trailing_slash=False)
router.register("posts", CachedPosts if CHOSEN is CACHED else Posts)
urlpatterns = router.urls

if __name__ == "__main__":
    with connection.schema_editor() as editor:
        editor.create_model(Post)
    copies, fields = map(json.loads, sys.argv[1:])
    Post.objects.bulk_create(Post(**fields) for _ in range(copies))
