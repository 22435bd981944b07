"""The context processor that tells every page whether the board sends mail."""

from django.http import HttpRequest

from board_web.mail import smtp


def mail(request: HttpRequest) -> dict[str, object]:
    return {"sends_mail": smtp.is_configured()}
