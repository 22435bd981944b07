"""The section for the mail server, for the page with all settings."""

from typing import Any

from django import template

from board_web.personal.server_form import ServerForm

register = template.Library()


@register.inclusion_tag("personal/_mail_server.html", takes_context=True)
def mail_server_form(context: template.Context) -> dict[str, Any]:
    return {"form": ServerForm(None, context["user"])}
