"""What `./board status` says about mail that the server has not taken."""

from board_web.personal.models import ApprovalMail, ConfirmationMail, MailItem, ResetMail


def problem() -> str | None:
    """Return `failure` with what happens next, for the shell."""
    return f"{found} (the mail is kept, and tried again)" if (found := failure()) is not None else None


def failure() -> str | None:
    """Return the failure of a waiting mail, or None if no waiting mail has one."""
    first, *others = (
        model._default_manager.filter(due_at__isnull=False, failure__isnull=False).values_list("due_at", "failure")
        for model in (MailItem, ResetMail, ConfirmationMail, ApprovalMail)
    )
    latest = first.union(*others, all=True).order_by("-due_at").first()
    return str(latest[1]) if latest else None
