"""Two groups, whose handlers note what they see. Billing fails for the subject "bad"."""

from django.db import connection
from django.utils import timezone, translation
from servicekit.inbox import handles

seen = []


@handles("order.placed", topic="orders")
def bill(event):
    if event.subject == "bad":
        raise KeyError("<b>item</b>")
    seen.append(("billing", translation.get_language(), timezone.get_current_timezone_name(), len(connection.atomic_blocks)))
    translation.activate("de")


@handles("order.placed", topic="orders", group="mail")
def mail(event):
    seen.append(("mail",))
