"""Template tags for a member's profile card, and for the number of accounts that wait for approval."""

from typing import Any

from django import template
from servicekit.db.plain_sql import rows

from board_web.accounts.models import User
from board_web.forum.members.visibility import visible_profile
from board_web.shared.markup.direction import one_line
from board_web.shared.ui import people

register = template.Library()


@register.inclusion_tag("members/_card.html")
def profile_card(person: User, reader: Any, with_name: bool = False) -> dict[str, Any]:
    profile = visible_profile(person, to_staff=reader.is_staff)
    lines = [one_line(line) for line in profile.about.splitlines() if line.strip()] if profile else []
    avatar = people.avatar(person.id, person.name, profile.picture_hash if profile else "")
    return {"person": person, "avatar": avatar, "lines": lines, "profile": profile, "reader": reader, "with_name": with_name}


@register.inclusion_tag("members/_waiting.html")
def waiting_notice() -> dict[str, int]:
    return {"waiting": waiting_count()}


@register.simple_tag
def waiting_count() -> int:
    """Count the accounts that wait for approval. Every page shows this to staff, and plain SQL costs a fraction of the ORM."""
    return int(rows("SELECT COUNT(*) FROM account WHERE is_waiting")[0][0])
