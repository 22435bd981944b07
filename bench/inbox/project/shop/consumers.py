"""The handler whose calls the benchmark counts and times."""

import time

from django.conf import settings
from servicekit.envelope import Envelope
from servicekit.inbox import handles

from .models import Parcel


@handles("order.placed", topic=settings.SHOP_TOPIC)
def pack(event: Envelope) -> None:
    Parcel.objects.create(order=event.data["order"], handled_at=time.monotonic())
