"""The template tag that renders the mail server form on the staff's settings page."""

from typing import Any

from django import template

from board_web.forum.mail.budget_form import BudgetForm
from board_web.forum.mail.server_form import ServerForm

register = template.Library()


@register.inclusion_tag("mail/_mail_server.html", takes_context=True)
def mail_server_form(context: template.Context) -> dict[str, Any]:
    return {"form": ServerForm(None, context["user"]), "budget_form": BudgetForm()}
