"""Django's root URLconf: the routes that every service has, and error handlers that render HTML instead of problem+json."""

from servicekit.urls import urlpatterns

__all__ = ["urlpatterns"]

handler400 = "board_web.shared.ui.errors.bad_request"
handler403 = "board_web.shared.ui.errors.forbidden"
handler404 = "board_web.shared.ui.errors.not_found"
handler500 = "board_web.shared.ui.errors.server_error"
