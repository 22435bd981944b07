"""Describes the JSON of `export` for the OpenAPI document. The export is streamed, so these serializers never render it."""

from typing import Any

from board_events.fields import COMMENT_TEXTS, POST_ATTRIBUTES, POST_TEXTS
from rest_framework import serializers
from servicekit.rest.fields import IdField, TimeField

UNLESS_MISSING = "Left out while the notification service is down; `missing` then says so."


class ExportedSecondFactor(serializers.Serializer[Any]):
    may_download_backups = serializers.BooleanField()


class ExportedProfile(serializers.Serializer[Any]):
    about = serializers.CharField()
    picture_webp_base64 = serializers.CharField(allow_null=True)


class ExportedApp(serializers.Serializer[Any]):
    """An app that stays logged in."""

    name = serializers.CharField()
    created_at = TimeField()
    last_used_at = TimeField()


class ExportedPastName(serializers.Serializer[Any]):
    name_hash = serializers.CharField()
    since = TimeField()
    until = TimeField()


class ExportedAccount(serializers.Serializer[Any]):
    id = IdField()
    name = serializers.CharField()
    email = serializers.CharField(allow_null=True)
    is_staff = serializers.BooleanField()
    created_at = TimeField()
    second_factor = ExportedSecondFactor(required=False)
    imported_as = serializers.ListField(child=serializers.CharField(), required=False)
    renamed_at = TimeField(required=False)
    former_names = serializers.ListField(child=serializers.CharField(), required=False)
    apps = ExportedApp(many=True, required=False)
    past_names = ExportedPastName(many=True, required=False)
    invitation_note = serializers.CharField(required=False)
    profile = ExportedProfile(required=False)


class ExportedPoll(serializers.Serializer[Any]):
    question = serializers.CharField()
    options = serializers.ListField(child=serializers.CharField())
    multiple = serializers.BooleanField()
    names_shown = serializers.BooleanField()
    closes_at = TimeField(allow_null=True)


class ExportedPost(serializers.Serializer[Any]):
    id = IdField()
    board_id = IdField()
    board = serializers.CharField(allow_null=True, help_text="The board's slug.")
    created_at = TimeField()
    modified_at = TimeField()
    edited_by_staff = serializers.BooleanField()
    like_count = serializers.IntegerField()
    hidden_reason = serializers.CharField()
    poll = ExportedPoll(allow_null=True)

    def get_fields(self) -> dict[str, Any]:
        texts = {name: serializers.CharField() for name in POST_TEXTS}
        attributes = {name: serializers.JSONField(required=False) for name in POST_ATTRIBUTES}
        return super().get_fields() | texts | attributes


class ExportedComment(serializers.Serializer[Any]):
    id = IdField()
    article_id = IdField()
    parent_id = IdField(allow_null=True)
    created_at = TimeField()
    modified_at = TimeField(allow_null=True)
    edited_by_staff = serializers.BooleanField()
    hidden_reason = serializers.CharField()

    def get_fields(self) -> dict[str, Any]:
        return super().get_fields() | {name: serializers.CharField() for name in COMMENT_TEXTS}


class ExportedMark(serializers.Serializer[Any]):
    """A like, or a saved post."""

    article_id = IdField()
    created_at = TimeField()


class ExportedVote(serializers.Serializer[Any]):
    article_id = IdField()
    options = serializers.ListField(child=serializers.CharField())


class ExportedBlock(serializers.Serializer[Any]):
    name = serializers.CharField()
    created_at = TimeField()


class ExportedReport(serializers.Serializer[Any]):
    kind = serializers.CharField()
    subject_id = IdField()
    reason = serializers.CharField()
    note = serializers.CharField()
    is_open = serializers.BooleanField()
    created_at = TimeField()


class ExportedVisit(serializers.Serializer[Any]):
    article_id = IdField()
    comment_count = serializers.IntegerField()
    seen_until = serializers.CharField(help_text="The comments up to this time count as seen.")
    later_comment_ids = serializers.ListField(child=IdField(), required=False, help_text="The later comments that were seen too.")


class ExportedSubscription(serializers.Serializer[Any]):
    frequency = serializers.CharField()
    is_limited = serializers.BooleanField()
    language = serializers.CharField()
    is_confirmed = serializers.BooleanField()


class ExportedLessonChoice(serializers.Serializer[Any]):
    drill = serializers.CharField()
    answer = serializers.IntegerField(help_text="The answer that was chosen last, counted from 0.")


class ExportedLessonFact(serializers.Serializer[Any]):
    name = serializers.CharField()
    value = serializers.CharField()


class ExportedLessonOutcome(serializers.Serializer[Any]):
    answer = serializers.IntegerField(allow_null=True, help_text="The right answer, counted from 0; null if none fits.")
    holds = serializers.BooleanField(help_text="Whether the run confirms the lesson's statement.")
    facts = ExportedLessonFact(many=True, help_text="What was measured.")


class ExportedLessonText(serializers.Serializer[Any]):
    ko = serializers.CharField()
    en = serializers.CharField()


class ExportedLessonEvent(serializers.Serializer[Any]):
    """A mark in the timeline of a run."""

    seconds = serializers.FloatField(help_text="Since the start of the run.")
    role = serializers.CharField()
    lane = serializers.CharField()
    kind = serializers.CharField()
    label = ExportedLessonText(required=False)  # type: ignore[assignment] # Every field has an attribute of this name.
    chart = ExportedLessonText(required=False)
    count = serializers.IntegerField(required=False)


class ExportedLessonStep(ExportedLessonText):
    seconds = serializers.FloatField(help_text="Since the start of the run.")
    events = ExportedLessonEvent(many=True, required=False)


class ExportedLessonResult(serializers.Serializer[Any]):
    drill = serializers.CharField()
    began_at = TimeField(allow_null=True)
    predicted = serializers.IntegerField(help_text="The answer that was chosen before the run, counted from 0.")
    replicas = serializers.IntegerField()
    outcome = ExportedLessonOutcome(allow_null=True, help_text="Null unless the run has finished.")
    problem = serializers.CharField(help_text="Why the run failed; else empty.")
    steps = ExportedLessonStep(many=True)


class ExportedNotification(serializers.Serializer[Any]):
    kind = serializers.CharField()
    created_at = TimeField()
    article_id = IdField(allow_null=True)
    comment_id = IdField(allow_null=True)
    actor_id = IdField(allow_null=True)
    action = serializers.CharField()
    reason = serializers.CharField()
    seen = serializers.BooleanField()
    read = serializers.BooleanField()


class ExportedMute(serializers.Serializer[Any]):
    article_id = IdField()


class ExportedFollow(serializers.Serializer[Any]):
    article_id = IdField(allow_null=True)
    board_id = IdField(allow_null=True)
    following = serializers.BooleanField()
    since = TimeField()


class ExportedGap(serializers.Serializer[Any]):
    """A part that the export lacks."""

    what = serializers.CharField()
    why = serializers.CharField()


class ExportedPicture(serializers.Serializer[Any]):
    url = serializers.CharField()
    media_type = serializers.CharField()
    created_at = TimeField()
    base64 = serializers.CharField(allow_null=True, help_text="The content; null if it is lost.")


class ExportedFile(ExportedPicture):
    name = serializers.CharField()


class ExportOutput(serializers.Serializer[Any]):
    exported_at = TimeField()
    account = ExportedAccount()
    posts = ExportedPost(many=True)
    comments = ExportedComment(many=True)
    likes = ExportedMark(many=True)
    votes = ExportedVote(many=True)
    saved = ExportedMark(many=True)
    blocks = ExportedBlock(many=True)
    reports = ExportedReport(many=True)
    visits = ExportedVisit(many=True)
    mail = ExportedSubscription(many=True)
    lesson_choices = ExportedLessonChoice(many=True)
    lesson_results = ExportedLessonResult(many=True)
    notifications = ExportedNotification(many=True, required=False, help_text=UNLESS_MISSING)
    mutes = ExportedMute(many=True, required=False, help_text=UNLESS_MISSING)
    follows = ExportedFollow(many=True, required=False, help_text=UNLESS_MISSING)
    missing = ExportedGap(many=True, required=False)
    pictures = ExportedPicture(many=True)
    files = ExportedFile(many=True)
