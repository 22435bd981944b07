"""The inbox's handler, which both services run."""

from hosts.shop.models import Parcel
from servicekit.envelope import Envelope
from servicekit.inbox import handles


@handles("order.placed", topic="orders")
def pack(event: Envelope) -> None:
    Parcel.objects.create(name=event.data["name"])
