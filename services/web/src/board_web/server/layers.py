"""Assembles web's layers around Django: static files, live updates, the cache, the API gateway, uploads and the views.

They are ASGI because open event streams (`shared.live`) must not hold a thread each. The views themselves are synchronous.
"""

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.urls import get_resolver
from django.utils import translation
from django.utils.module_loading import import_string
from servestatic import ServeStaticASGI
from servicekit.db.pooled import use_pools
from servicekit.rest import headers
from servicekit.serving import startup
from servicekit.serving.asgi import Application
from uvicorn.middleware.proxy_headers import ProxyHeadersMiddleware

from board_web.accounts import revoking
from board_web.base.request_threads import RequestThreads
from board_web.forum.pages import guest_pages
from board_web.forum.pictures.receiving import Uploads
from board_web.forum.visits.recording import visits
from board_web.gateway.caching.feed_follower import follower
from board_web.gateway.caching.response_cache import ResponseCache
from board_web.gateway.routing.forwarding import Gateway
from board_web.server.catching_up import CatchUp
from board_web.server.cors import CrossOrigin
from board_web.server.debug_guard import RefuseProxies
from board_web.server.static_files import static_files
from board_web.shared.live.feed import Feed
from board_web.shared.live.pages import Pages
from board_web.shared.live.presence import Presence
from board_web.shared.live.stream import Streams

# This many connections may be streams of post updates, and this many streams of the Kafka console's live pages.
VIEWERS_MAX, PAGE_VIEWERS_MAX = 300, 250
# Live console pages are rendered in their own threads, so that waiting for a hung broker does not delay visitors.
PAGE_THREADS = 8
HASHED_NAME = r"\.[0-9a-f]{12}\."  # Matches static files with a content hash in their name, which browsers may cache forever.


class Layers:
    """`application` is the outermost layer. `followers` feed the live updates, and each must run in a task of the event loop."""

    def __init__(self) -> None:
        """Collect the static files and call the SERVER_HOOKS. This blocks, and exits the process if a setting is wrong."""
        use_pools()
        static_files.collect()
        views = headers.bounded(get_wsgi_application())  # Rejects overlong headers.
        startup.start()
        revoking.load_if_unknown()
        pages = Pages(RequestThreads(views, PAGE_THREADS).render, PAGE_VIEWERS_MAX)  # Re-renders open console pages.
        feed = Feed(VIEWERS_MAX, pages.wake_up, follower)  # Passes the changes from Valkey to the open pages and the cache.
        self.followers = (feed, Presence(feed), pages)  # `Presence` tells the worker that pages are open.
        # Each layer passes on what is not its own.
        self.gateway = Gateway(CatchUp(Uploads(RequestThreads(views))))
        cache = ResponseCache(self.gateway, variant_of=guest_pages.preferences_of, on_hit=guest_pages.count_view)
        inner = CrossOrigin(Streams(cache, feed, pages))
        self.application: Application = ServeStaticASGI(
            RefuseProxies(inner) if settings.DEBUG else inner,
            root=None if settings.DEBUG else settings.STATIC_ROOT,
            prefix=settings.STATIC_URL,
            max_age=0,  # Under any other name, a file changes with an upgrade.
            immutable_file_test=HASHED_NAME,
        )
        # Only trusted proxies may set X-Forwarded-For, or a client could forge addresses to evade the log-in limits.
        if settings.PROXIES:
            self.application = ProxyHeadersMiddleware(self.application, settings.PROXIES)  # type: ignore[assignment]


def preload() -> None:
    """Load what all processes need, so that a fork shares the memory. This starts no thread, and opens no connection."""
    static_files.collect()
    for middleware in settings.MIDDLEWARE:
        import_string(middleware)
    with translation.override(settings.LANGUAGE_CODE):  # Compiles the translations.
        get_resolver().reverse_dict  # noqa: B018 - it imports the views, and compiles their routes


def clean_up() -> None:
    """Store the visits that are still buffered, and delete the collected static files."""
    visits.write()
    static_files.remove()
