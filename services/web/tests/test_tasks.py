"""Tests the names of the Celery tasks. Outbox rows and queues store them, so a renamed task would lose its waiting work."""

from board_web import tasks


def test_the_tasks_keep_their_stored_names() -> None:
    assert tasks.send_reset_mail.name == "board_web.tasks.send_reset_mail"
    assert tasks.export_data.name == "board_web.tasks.export_data"
    assert tasks.send_confirmation.name == "board_web.tasks.send_confirmation"
    assert tasks.send_notification_mail.name == "board_web.tasks.send_notification_mail"
    assert tasks.send_approval_mail.name == "board_web.tasks.send_approval_mail"
