"""A plain Django REST framework project in one file: one model on SQLite, with no login and no events.

`./board bench api` compares the board with it. Run as a program, it creates its table in the working directory.
It has the settings of `startproject` without debug mode, or with PLAIN_SITE_TUNED=1 those of TUNED.
"""

import os
import secrets

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, models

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
CHOSEN = TUNED if os.environ.get("PLAIN_SITE_TUNED") == "1" else DEFAULT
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


router = routers.SimpleRouter(trailing_slash=False)
router.register("posts", Posts)
urlpatterns = router.urls

if __name__ == "__main__":
    with connection.schema_editor() as editor:
        editor.create_model(Post)
