"""The forms for accounts, posts and comments."""

import json
import uuid
from typing import Any

from board_events.fields import POST_HEADINGS
from board_rules.reading.policy import EVERYBODY
from board_rules.text_limits import COMMENT_MAX, CONTENT_MAX, TITLE_MAX
from django import forms
from django.utils.translation import gettext_lazy as _
from servicekit.rest.problems import BadInput

from board_web.accounts import services
from board_web.accounts.models import User
from board_web.accounts.name_keys import TYPED_MAX
from board_web.forum.mail import smtp
from board_web.forum.mail.forms import offer
from board_web.forum.pages.poll_form import PollForm
from board_web.shared.ui.forms import EmailField, Form, ReasonForm, TextField, WholeField, explain


class ContentField(TextField):
    """The text of a post or a comment. It has no `required` attribute, because an attached picture alone is enough."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.widget = _OptionalTextarea(self.widget.attrs)


class _OptionalTextarea(forms.Textarea):
    def use_required_attribute(self, initial: Any) -> bool:
        return False


class SignUpForm(Form):
    """Validates both the name and the password, so that one attempt reports the problems of both."""

    name = forms.CharField(
        label=_("Name"),
        max_length=TYPED_MAX,
        help_text=_("2 to 20 characters in any script, such as John Smith or j.kim. Everybody can see it."),
        widget=forms.TextInput({"autocomplete": "username", "autocapitalize": "none", "spellcheck": "false"}),
    )
    password = forms.CharField(
        label=_("Password"),
        strip=False,
        max_length=services.PASSWORD_MAX,
        help_text=_("At least 8 characters."),
        widget=forms.PasswordInput({"autocomplete": "new-password"}),
    )
    invitation = forms.CharField(required=False, widget=forms.HiddenInput)

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        # A board that sends no mail has no use for an address, but keeps the one from its member list for later.
        if smtp.is_configured() or self.initial.get("email"):
            self.fields["email"], self.fields["frequency"] = EmailField(), offer()

    def clean_name(self) -> str:
        name: str = self.cleaned_data["name"]
        try:
            services.check_new_name(name)
        except BadInput as error:
            raise forms.ValidationError(explain(error.code, error.problem)) from error
        return name

    def clean_password(self) -> str:
        password: str = self.cleaned_data["password"]
        services.check_password_rules(password, User(name=(self["name"].value() or "")[:TYPED_MAX]))
        return password


class PasswordForm(Form):
    password = forms.CharField(
        label=_("Current password"),
        strip=False,
        max_length=services.PASSWORD_MAX,
        widget=forms.PasswordInput({"autocomplete": "current-password"}),
    )
    new_password = forms.CharField(
        label=_("New password"),
        strip=False,
        max_length=services.PASSWORD_MAX,
        help_text=_("At least 8 characters."),
        widget=forms.PasswordInput({"autocomplete": "new-password"}),
    )


class KeyField(forms.UUIDField):
    """A hidden idempotency key, so that submitting a form twice has one effect. An invalid key is replaced by a new one."""

    def __init__(self) -> None:
        super().__init__(widget=forms.HiddenInput, initial=uuid.uuid4)

    def clean(self, value: Any) -> str:
        try:
            return str(super().clean(value))
        except forms.ValidationError:
            return str(uuid.uuid4())


class PostForm(PollForm):
    """The texts and the poll of a post, which the forms for writing and for editing share."""

    title = WholeField(label=_("Title"), max_length=TITLE_MAX, widget=forms.TextInput({"autocomplete": "off"}))
    content = ContentField(label=_("Text"), max_length=CONTENT_MAX, rows=14)

    def headings(self) -> list[forms.BoundField]:
        """The one-line fields that the templates show above the editor."""
        return [self[name] for name in POST_HEADINGS]


class ArticleForm(PostForm):
    # Django's own message would echo the submitted value, however long it is.
    board = forms.ChoiceField(label=_("Board"), error_messages={"invalid_choice": _("Choose one of these boards.")})
    key = KeyField()

    def __init__(self, data: Any, boards: list[tuple[str, str]], chosen: str, audiences: dict[str, str] | None = None) -> None:
        """`boards` are (slug, label) choices, `chosen` is the preselected slug, and `audiences` maps slugs to who may read."""
        super().__init__(data, initial={"board": chosen})
        audiences = audiences or {}
        field, placeholder = self.fields["board"], _("Choose a board")
        assert isinstance(field, forms.ChoiceField)
        field.error_messages["required"] = field.error_messages["invalid_choice"]
        offered = {slug: audiences.get(slug, EVERYBODY) for slug, _label in boards}
        field.widget.attrs |= {"data-audiences": json.dumps(offered), "data-none": placeholder}  # For drafts.js.
        # If the chosen board is not offered, a browser selects the first one, which may have more readers. That is harmless
        # only in a fresh form for a public board, so otherwise the list begins with an empty choice.
        is_fresh_and_public = not self.is_bound and audiences.get(chosen, EVERYBODY) == EVERYBODY
        field.choices = boards if self["board"].value() in offered or is_fresh_and_public else [("", placeholder), *boards]


class EditForm(PostForm):
    version = forms.IntegerField(widget=forms.HiddenInput, min_value=1)


class CorrectionForm(EditForm):
    reason = ReasonForm.base_fields["reason"]


class CommentForm(Form):
    key = KeyField()
    content = ContentField(label=_("Your comment"), max_length=COMMENT_MAX, rows=4)


class CommentEditForm(Form):
    version = forms.IntegerField(widget=forms.HiddenInput, min_value=1)
    content = ContentField(label=_("Text"), max_length=COMMENT_MAX, rows=4)


class CommentCorrectionForm(CommentEditForm):
    reason = ReasonForm.base_fields["reason"]
