"""Template tags for the site's settings. They are not a context processor, because error pages are rendered without those."""

from django import template

from board_web.base.site import mode
from board_web.base.site.current import current
from board_web.base.site.models import Site

register = template.Library()


@register.simple_tag
def current_site() -> Site:
    return current.site  # From the in-process cache, without a query.


@register.simple_tag
def kafka_is_for_staff() -> bool:
    return mode.kafka_is_for_staff()  # Whether the pages about Kafka are hidden from members and guests.
