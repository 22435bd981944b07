"""Uses the admin's pages with Django's test client."""

import uuid
from datetime import UTC, datetime, timedelta
from unittest.mock import patch

from django.contrib.admin.models import CHANGE, DELETION, LogEntry
from django.contrib.auth.models import Permission, User
from django.db import connection
from django.test import TransactionTestCase
from django.test.utils import CaptureQueriesContext
from django.utils import timezone
from servicekit.consuming.dead_letters import Failure
from servicekit.envelope import Envelope, encode
from servicekit.inbox import Record, letter_rows, make_inbox
from servicekit.inbox.letter_rows import open_letters
from servicekit.inbox.models import ConsumedPosition
from servicekit.outbox.models import OutboxEvent

from admin_project.consumers import seen

LETTERS, POSITIONS = "/admin/servicekit_inbox/deadletter/", "/admin/servicekit_inbox/consumedposition/"
OUTBOX = "/admin/servicekit_outbox/outboxevent/"


def letter(subject="7", group="billing", value=None, **failure):
    event = Envelope(str(uuid.uuid4()), "shop", "order.placed", 1, datetime.now(UTC), subject, None, None, "a-test", {})
    record = Record("orders", value or encode(event), subject.encode(), offset=open_letters().count())
    letter_rows.store(make_inbox(group).group_id, record, Failure("it failed", **failure))
    return open_letters().last()


def refused(using="default", **fields):
    fields = {"topic": "orders", "key": "7", "value": b"{}", "refusal": "MSG_SIZE_TOO_LARGE"} | fields
    return OutboxEvent.objects.using(using).create(**{"retry_at": timezone.now() + timedelta(minutes=1)} | fields)


class PagesTests(TransactionTestCase):
    databases = "__all__"

    def setUp(self):
        seen.clear()
        self.client.force_login(User.objects.create(username="root", is_staff=True, is_superuser=True))

    def act(self, url, action, rows, headers=None, **data):
        data |= {"action": action, "_selected_action": [row.pk for row in rows]}
        return self.client.post(url, data, follow=True, headers=headers)

    def listed(self, url):
        return list(self.client.get(url).context["cl"].result_list)

    def test_a_retry_calls_only_its_group_and_as_the_worker_would(self):
        good, bad, _ = letter(), letter("bad"), letter(group="mail")
        with timezone.override("Asia/Seoul"):
            page = self.act(LETTERS, "retry", [good, bad], headers={"Accept-Language": "ko"})
        assert seen == [("billing", "en-us", "UTC", 1)]
        self.assertContains(page, "Handled: 1. Failed again: 1.")
        self.assertContains(page, "KeyError(&#x27;&lt;b&gt;item&lt;/b&gt;&#x27;), in the handler admin_project.consumers.bill")
        assert list(open_letters().values_list("group__name", "handler")) == [
            ("billing", "admin_project.consumers.bill"),
            ("mail", ""),
        ]
        assert list(LogEntry.objects.order_by("id").values_list("object_repr", "change_message")) == [
            ("orders:0:0 of billing", "Retried, and handled."),
            ("orders:0:1 of billing", "Retried, and failed again."),
        ]

    def test_the_work_of_one_request_is_bounded(self):
        letters = [letter() for _ in range(4)]
        with patch("servicekit.inbox.admin.RETRY_SECONDS", 0):
            self.assertContains(self.act(LETTERS, "retry", letters), "Handled: 1. Failed again: 0. Left for another try: 3.")
        with patch("servicekit.admin_pages.ACTION_ROWS_MAX", 2):
            page = self.act(LETTERS, "delete_selected", letters[1:2], select_across=1, post="yes")
        self.assertContains(page, "only the oldest 2")
        assert list(open_letters()) == letters[3:]

    def test_a_drop_is_confirmed_and_logged_also_on_another_site(self):
        url, first, second = "/support/servicekit_inbox/deadletter/", letter(), letter()
        page = self.act(url, "delete_selected", [first])
        self.assertContains(page, "<li>orders:0:0 of billing</li>", html=True)
        self.assertNotContains(page, 'href="/admin/')
        assert open_letters().count() == 2
        self.act(url, "delete_selected", [first], post="yes")
        assert (list(open_letters()), seen, LogEntry.objects.get().action_flag) == ([second], [], DELETION)

    def test_each_action_needs_its_own_permission(self):
        for url, make in ((LETTERS, letter), (OUTBOX, refused)):
            for permission, flags in ((None, []), ("view", []), ("change", [CHANGE]), ("delete", [DELETION])):
                with self.subTest(url=url, permission=permission):
                    LogEntry.objects.all().delete()
                    user = User.objects.create(username=f"{url}{permission}", is_staff=True)
                    names = [f"{name}_{url.split('/')[-2]}" for name in ("view", permission) if permission]
                    user.user_permissions.set(Permission.objects.filter(codename__in=names))
                    self.client.force_login(user)
                    row = make()
                    assert self.client.get(f"{url}{row.pk}/change/").status_code == (200 if permission else 403)
                    self.act(url, "retry", [row])
                    self.act(url, "delete_selected", [row], post="yes")
                    assert [entry.action_flag for entry in LogEntry.objects.all()] == flags

    def test_not_even_a_superuser_can_add_edit_or_delete_a_position(self):
        position = ConsumedPosition.objects.create(group_id=make_inbox("mail").group_id, topic="orders", partition=0, next=17)
        for url, row in ((LETTERS, letter()), (OUTBOX, refused()), (POSITIONS, position)):
            for path in ("add/", f"{row.pk}/change/", f"{row.pk}/delete/"):
                assert self.client.post(url + path, {"post": "yes"}).status_code == 403, url + path
        self.act(POSITIONS, "delete_selected", [position], post="yes")
        assert (self.listed(f"{POSITIONS}?group=mail"), self.listed(f"{POSITIONS}?group=billing")) == ([position], [])

    def test_payloads_are_escaped_text_of_bounded_size(self):
        value = b"<script>\0\xff" + b"x" * 1_000_000
        for url, row in ((LETTERS, letter("<i>", value=value)), (OUTBOX, refused(key="<i>", value=value))):
            page = self.client.get(f"{url}{row.pk}/change/")
            self.assertContains(page, r"&lt;script&gt;\x00\xffxxx")
            self.assertContains(page, "the first 100,000 of 1,000,010 bytes")
            self.assertNotContains(page, "<i>")
            self.assertNotContains(self.client.get(url), "<i>")

    def test_letters_are_filtered_with_a_fixed_number_of_queries(self):
        letter()
        with CaptureQueriesContext(connection) as queries:
            self.listed(LETTERS)
        query_count = len(queries)
        other = letter(group="mail", event_type="t", handler="h", cause="c")
        for query in ("group=mail", "type=t", "handler=h", "cause=c&topic=orders&failed_at__gte=2020-01-01T00:00Z"):
            assert self.listed(f"{LETTERS}?{query}") == [other]
        assert self.listed(f"{LETTERS}?topic=%00") == []
        with self.assertNumQueries(query_count):
            self.listed(LETTERS)

    def test_only_stuck_rows_are_listed_and_only_refused_ones_dropped(self):
        stuck, overdue, _ = refused(), refused(retry_at=None), refused(retry_at=None)
        sent = refused(retry_at=None, sent_at=timezone.now())
        OutboxEvent.objects.filter(id__in=[overdue.id, sent.id]).update(created_at=timezone.now() - timedelta(hours=1))
        assert self.listed(OUTBOX) == [stuck, overdue]
        page = self.act(OUTBOX, "delete_selected", [stuck, overdue, sent], post="yes")
        self.assertContains(page, "only wait and are not refused: 1")
        assert (self.listed(OUTBOX), OutboxEvent.objects.count()) == ([overdue], 3)

    def test_each_database_has_its_own_rows(self):
        here, there = refused(id=5), refused("orders", id=5, value=b"from the other database")
        url = f"{OUTBOX}?database=orders"
        self.assertContains(self.client.get(OUTBOX), "orders (1)")
        link = f"{OUTBOX}5/change/?_changelist_filters=database%3Dorders"
        self.assertContains(self.client.get(url), link)
        self.assertContains(self.client.get(link), "from the other database")
        self.act(url, "retry", [there])
        assert OutboxEvent.objects.using("orders").get().retry_at < timezone.now()
        self.act(url, "delete_selected", [there], post="yes")
        assert (OutboxEvent.objects.using("orders").count(), OutboxEvent.objects.get().retry_at) == (0, here.retry_at)
