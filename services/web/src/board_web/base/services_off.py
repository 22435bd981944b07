"""Refuses the requests for a service that the operator has turned off (`settings.SERVICES_OFF`)."""

from http import HTTPStatus

from django.conf import settings
from rest_framework.exceptions import APIException


class ServiceOff(APIException):
    """Its status is 403. After a 503 clients would retry, and after a 404 they would believe that a follow is deleted."""

    status_code = HTTPStatus.FORBIDDEN
    default_code = "service_off"

    def __init__(self, name: str) -> None:
        super().__init__(f"the service {name} is off, because this board was started with BOARD_EXTRAS=0")


def is_off(url: str) -> bool:
    """Return whether this is the address of a service that is off."""
    return any(url == getattr(settings, f"{name.upper()}_URL") for name in settings.SERVICES_OFF)


def require_on(name: str) -> None:
    """Raises ServiceOff if this service is off."""
    if name in settings.SERVICES_OFF:
        raise ServiceOff(name)
