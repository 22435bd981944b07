"""A member's choice of notifications by mail, and the confirmation of their address (double opt-in)."""

import secrets
from contextlib import suppress
from datetime import datetime, timedelta

from django.conf import settings
from django.core import signing
from django.db import connection
from django.db.migrations.recorder import MigrationRecorder
from django.urls import reverse
from django.utils import timezone, translation
from django.utils.translation import gettext as _
from servicekit.outbox.publishing import now, unit_of_work
from servicekit.rest.fields import parse_id

from board_web.accounts import limits
from board_web.accounts.models import Delivery, Invitation, User
from board_web.accounts.signals import address_confirmed
from board_web.base import deployment, task_rows
from board_web.forum.mail import mailer, smtp
from board_web.forum.mail.mail_html import Link
from board_web.forum.mail.models import ApprovalMail, ConfirmationMail, Frequency, MailItem, MailServer, Subscription

# The texts of pages and mails repeat these two values, and must change with them.
DIGEST_HOUR = 8  # The hour at which daily digests are sent.
LINK_LIFETIME = timedelta(hours=24)


def subscription_of(user: User) -> Subscription | None:
    return Subscription.objects.filter(user=user).select_related("user").first()


def lacks_address(user: User) -> bool:
    """Return whether to ask this member for an address, or to confirm it. Choosing no mail ends the question."""
    found = subscription_of(user)
    return not user.email if found is None else found.frequency != Frequency.NEVER and not found.is_confirmed


def next_mail_at(frequency: str) -> datetime | None:
    """Return when a notification that arrives now is mailed, or None for never. Digests follow the board's time zone."""
    if frequency != Frequency.DAILY:
        return now() if frequency == Frequency.AT_ONCE else None
    today = timezone.localtime(now()).replace(hour=DIGEST_HOUR, minute=0, second=0, microsecond=0)
    return today if today > now() else today + timedelta(days=1)


def choose(user: User, *, frequency: str, language: str = "", is_limited: bool | None = None) -> Subscription:
    """Store how often a member gets mail and in which language, and reschedule their queued notifications (`MailItem`)."""
    with unit_of_work():
        defaults = {"frequency": Frequency.NEVER, "unsubscribe_key": secrets.token_hex(16), "since": now()}
        subscription = Subscription.objects.select_for_update().get_or_create(user=user, defaults=defaults)[0]
        if subscription.frequency == Frequency.NEVER:
            subscription.since = now()  # Notifications from the time without a subscription are not mailed.
        if subscription.frequency != frequency:
            MailItem.objects.filter(subscription=subscription, due_at__isnull=False).update(due_at=next_mail_at(frequency))
        subscription.frequency = frequency
        subscription.language = language or translation.get_language() or settings.LANGUAGE_CODE
        subscription.is_limited = subscription.is_limited if is_limited is None else is_limited
        subscription.save()
    return subscription


def ask_to_confirm(subscription: Subscription, *, is_requested: bool = False) -> bool:
    """Enqueue a confirmation mail if one is needed, and return whether it was. Raises limits.TooMany at the rate limit."""
    is_wanted = is_requested or subscription.frequency != Frequency.NEVER
    if not is_wanted or subscription.is_confirmed or not subscription.user.email or smtp.load() is None:
        return False
    limits.count_mail(subscription.user)
    with unit_of_work():
        ConfirmationMail.objects.filter(subscription=subscription).delete()
        CONFIRMATIONS.begin(ConfirmationMail(subscription=subscription))
    return True


def take_offer(user: User, frequency: str) -> None:
    """Store what a new member chose in `forms.offer`, if anything, and ask them to confirm their address."""
    if frequency:
        with suppress(limits.TooMany):  # The home page offers another link.
            ask_to_confirm(choose(user, frequency=frequency, is_limited=True))


def address_changed(user: User) -> bool:
    """Forget the former address and its unsubscribe links. Return whether a confirmation mail for the new one was enqueued."""
    with unit_of_work():
        outdated = Subscription.objects.filter(user=user).exclude(confirmed_email=user.email)
        outdated.update(confirmed_email="", unsubscribe_key=secrets.token_hex(16))
    subscription = subscription_of(user)
    return subscription is not None and ask_to_confirm(subscription)


def _signer(user: User) -> signing.TimestampSigner:
    """The address is in the salt, so a link confirms only the address that it was sent to, and does not reveal it."""
    return signing.TimestampSigner(salt=f"confirm address {user.email}", sep=".")


def _send_confirmation(request: ConfirmationMail) -> None:
    user = request.subscription.user
    if user.email and not request.subscription.is_confirmed:
        with translation.override(request.subscription.language), mailer.Mailer() as server:
            link = deployment.absolute(None, reverse("personal:confirm", query={"key": _signer(user).sign(str(user.id))}))
            paragraphs = [
                _("Open this link within 24 hours to confirm this address for the account %(name)s.") % {"name": user.name},
                link,
                _("If that is not your account, ignore this message."),
            ]
            subject = _("Confirm your e-mail address")
            server.send("confirmation link", user, mailer.compose(user, subject, paragraphs, button=Link(subject, link)))
    with unit_of_work():
        request.delete()


# The Celery task's definition: `_send_confirmation` is retried for a row until it succeeds or the row is LINK_LIFETIME old.
CONFIRMATIONS = task_rows.Kind("board_web.tasks.send_confirmation", ConfirmationMail, _send_confirmation, LINK_LIFETIME)


def owner_of_confirmation(key: str) -> User | None:
    """Return whose confirmation link this is, or None if it is not valid."""
    user = User.objects.filter(id=parse_id(key.partition(".")[0]) or 0).first()  # The key is `user id.time.signature`.
    try:
        return user if user is not None and _signer(user).unsign(key, max_age=LINK_LIFETIME) else None
    except signing.BadSignature:
        return None


def confirm(user: User) -> None:
    """Record that `user.email` is the user's own. A member without a subscription gets one that sends nothing."""
    if not user.email:
        return
    with unit_of_work():
        if subscription_of(user) is None:
            choose(user, frequency=Frequency.NEVER)
        Subscription.objects.filter(user=user).exclude(confirmed_email=user.email).update(confirmed_email=user.email, since=now())
        address_confirmed.send(User, user=user)


def skip_restored_mail() -> None:
    """Drop the mail that was waiting in a restored backup, because the original board has probably sent it.

    Also pause the stored mail server: this may be a copy, which must not mail the members of the original.
    """
    # A backup of an earlier release does not have these tables.
    tables = connection.introspection.table_names()
    if MailServer._meta.db_table in tables:
        MailServer.objects.update(place="")  # A server is used only by the deployment that its `place` names.
    if MigrationRecorder.Migration.objects.filter(name="0012_invitation_retries").exists():
        Invitation.objects.filter(delivery__in=(Delivery.WAITING, Delivery.SENDING)).update(delivery=Delivery.FAILED, due_at=None)
    if ApprovalMail._meta.db_table in tables:
        ApprovalMail.objects.update(due_at=None)  # A row without `due_at` counts as finished.
    if Subscription._meta.db_table in tables:
        Subscription.objects.update(since=now())
        MailItem.objects.exclude(due_at=None).update(due_at=None)
        ConfirmationMail.objects.update(due_at=None)
