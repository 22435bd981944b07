"""A django-machina forum for the comparison in pages_machina.py: its Django settings, and a script that creates a thread.

It is configured for production: no debugging, cached templates (Django's default), cached sessions, and a persistent connection
to SQLite in WAL mode. The program reads the texts as JSON from stdin, and prints the thread's path and a member's session.
"""

# ruff: noqa: PLC0415 - models can be imported only after these settings

import json
import os
import sys

import django
from machina import MACHINA_MAIN_TEMPLATE_DIR

SECRET_KEY = os.environ["FORUM_SECRET_KEY"]
DEBUG = False
ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "machina.urls"
STATIC_URL = "/static/"
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
INSTALLED_APPS = [
    *(f"django.contrib.{name}" for name in ("auth", "contenttypes", "sessions", "messages")),
    *("mptt", "haystack", "widget_tweaks", "machina", "machina.apps.forum", "machina.apps.forum_conversation"),
    *(f"machina.apps.forum_conversation.forum_{name}" for name in ("attachments", "polls")),
    *(f"machina.apps.forum_{name}" for name in ("feeds", "moderation", "search", "tracking", "member", "permission")),
]
MIDDLEWARE = [
    "django.middleware.security.SecurityMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "machina.apps.forum_permission.middleware.ForumPermissionMiddleware",
]
_PROCESSORS = [
    "django.template.context_processors.request",
    "django.contrib.auth.context_processors.auth",
    "django.contrib.messages.context_processors.messages",
    "machina.core.context_processors.metadata",
]
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "DIRS": [MACHINA_MAIN_TEMPLATE_DIR],
        "APP_DIRS": True,
        "OPTIONS": {"context_processors": _PROCESSORS},
    }
]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": os.environ["FORUM_DATABASE"],
        "CONN_MAX_AGE": None,
        "OPTIONS": {"init_command": "PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL"},
    }
}
CACHES = {name: {"BACKEND": "django.core.cache.backends.locmem.LocMemCache"} for name in ("default", "machina_attachments")}
SESSION_ENGINE = "django.contrib.sessions.backends.cached_db"
HAYSTACK_CONNECTIONS = {"default": {"ENGINE": "haystack.backends.simple_backend.SimpleEngine"}}
# The post and its 100 comments.
MACHINA_TOPIC_POSTS_NUMBER_PER_PAGE = 101
MACHINA_DEFAULT_AUTHENTICATED_USER_FORUM_PERMISSIONS = ["can_see_forum", "can_read_forum", "can_reply_to_topics"]


def create_thread(title: str, texts: list[str], writer_count: int) -> tuple[str, str]:
    """Return the path of the thread, and the session of a member who has not written in it. Guests may not read it."""
    from django.contrib.auth.models import User
    from django.core.management import call_command
    from django.test import Client
    from django.urls import reverse
    from machina.apps.forum.models import Forum
    from machina.apps.forum_conversation.models import Post, Topic

    call_command("migrate", verbosity=0)
    writers = [User.objects.create_user(f"writer-{number}") for number in range(writer_count)]
    forum = Forum.objects.create(name="Free", type=Forum.FORUM_POST)
    topic = Topic.objects.create(
        forum=forum, poster=writers[0], subject=title, type=Topic.TOPIC_POST, status=Topic.TOPIC_UNLOCKED
    )
    for number, text in enumerate(texts):
        Post.objects.create(topic=topic, poster=writers[number % writer_count], subject=title, content=text)
    client = Client()
    client.force_login(User.objects.create_user("reader"))
    return reverse("forum_conversation:topic", args=[forum.slug, forum.pk, topic.slug, topic.pk]), client.session.session_key


if __name__ == "__main__":
    django.setup()
    json.dump(create_thread(**json.load(sys.stdin)), sys.stdout)
