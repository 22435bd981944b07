"""What the pages for editing do in addition when staff correct somebody else's post or comment.

An upload is served and kept only while a text of its owner uses it. So the author gets a copy of each file that staff add.
"""

from dataclasses import dataclass, field
from datetime import timedelta

from django.core.exceptions import PermissionDenied
from django.http import Http404
from django.utils.translation import gettext as _

from board_web.accounts.models import User
from board_web.forum.pictures import adding, uses
from board_web.forum.pictures.models import Picture
from board_web.forum.pictures.refusals import NotTaken
from board_web.shared.clients.schemas import Article, Comment
from board_web.shared.ui import people
from board_web.shared.ui.forms import Form


@dataclass
class Correction:
    """An edit by staff. `text` is the post or comment as it is stored now, with its author's name."""

    text: Article | Comment
    staff: User
    _copied: list[Picture] = field(default_factory=list)  # The originals and their copies.

    @property
    def author_id(self) -> int:
        return int(self.text["writer_id"])

    def copy_uploads(self, form: Form) -> bool:
        """Replace staff's files in the form's cleaned text by copies. Return False after adding an error to the form."""
        # A link that the author wrote is left alone, or any correction could publish a private file of staff.
        added_ids = uses.ids_in(form.cleaned_data["content"]) - uses.ids_in(self.text["content"])
        for upload in Picture.objects.filter(owner=self.staff, id__in=added_ids):
            try:
                author = User._base_manager.get(id=self.author_id)  # The default manager leaves out imported authors.
                copy = adding.copy_add(author, upload)
            except OSError:
                form.add_error(None, NotTaken("not_stored").problem)
                return False
            except (User.DoesNotExist, NotTaken):
                form.add_error(None, _("The author has no room for your files. Remove them, and add them in a comment."))
                return False
            self._copied += [upload, copy]
            form.cleaned_data["content"] = form.cleaned_data["content"].replace(upload.id, copy.id)
        return True

    def note_saved(self) -> None:
        """Mark the files as posted. They are then no drafts, so a purge removes those that no text uses."""
        uses.end_drafts(self.author_id, uses.ids_in(self.text["content"]))
        for upload in self._copied:
            uses.note_seen(upload.owner, {upload.id}, precision=timedelta(0))


def correction_of(text: Article | Comment, editor: User) -> Correction | None:
    """Return None for the editor's own text. Raises PermissionDenied for other members, and Http404 for a deleted text."""
    if text["writer_id"] == str(editor.id):
        return None
    if not editor.is_staff:
        raise PermissionDenied
    people.add_names([text])
    if text.get("deleted") or text.get("is_emptied"):
        raise Http404
    return Correction(text, editor)
