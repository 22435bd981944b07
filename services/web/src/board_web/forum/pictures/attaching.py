"""Handles pictures and attachments that are submitted with the form of a post or comment, as happens without JavaScript."""

from datetime import timedelta
from typing import Any

from django.core.files.uploadedfile import UploadedFile
from django.forms import Form
from django.http import HttpRequest
from django.utils.translation import gettext as _

from board_web.accounts.models import User
from board_web.forum.pictures import file_names, receiving, uses
from board_web.forum.pictures.adding import attachment_add, is_attachment, picture_add
from board_web.forum.pictures.models import Picture
from board_web.forum.pictures.refusals import NotTaken
from board_web.shared.markup.picture_addresses import FILE_MEDIA_TYPES

FILES, ATTACHMENTS, ALT = "pictures", "files", "picture_alt"  # The form's field names. FILES is the input for pictures.
FILES_MAX = 20
NAME_SHOWN = 60  # The most characters of a file name in an error message.
# A picture is recognized by its content. These extensions only decide which error an unrecognized file gets.
PICTURE_EXTENSIONS = ("jpg", "jpeg", "png", "webp", "gif", "heic", "heif", "avif", "bmp", "svg", "tif", "tiff")


def attach(request: HttpRequest, user: User, form: Form) -> None:
    """Store the request's files and append their Markdown to the text, or add form errors. Call it before `is_valid`."""
    uploads = request.FILES.getlist(FILES) + request.FILES.getlist(ATTACHMENTS)
    links, problems = [], []
    try:
        receiving.require_whole(request)  # Fails if the upload middleware has rejected and truncated the body.
    except NotTaken as refusal:
        uploads, problems = [], [refusal.problem]
    if len(uploads) > FILES_MAX:
        uploads, problems = [], [_("Choose at most %(count)d files at a time.") % {"count": FILES_MAX}]
    for upload in uploads:
        try:
            # The CSRF token differs for each rendered form, so it serves as the idempotency key.
            picture = upload_add(user, upload, request.POST.get("csrfmiddlewaretoken"))
            links.append(picture.address.markdown(picture.name or alt_of(request)))
        except NotTaken as refusal:
            problems.append(f"{file_names.clean(upload.name or '')[:NAME_SHOWN]}: {refusal.problem}")
    if links:
        form_data = request.POST.copy()
        form_data["content"] = "\n\n".join(filter(None, [request.POST.get("content", "").rstrip(), *links]))
        # Update the request too, because error pages show the author the text in `request.POST`.
        form.data = request.POST = form_data  # type: ignore[assignment] # the stubs know it as immutable
        if not problems:  # Remove the stored files from the request, so that an error page does not report them as lost.
            request.FILES.pop(FILES, None)
            request.FILES.pop(ATTACHMENTS, None)
            for upload in uploads:
                upload.close()
    for problem in problems:
        form.add_error(None, problem)


def upload_add(user: User, upload: "UploadedFile[Any]", key: str | None = None, name: str | None = None) -> Picture:
    """Store a file as an attachment if it has the extension of one and is no picture, and otherwise as a picture.

    `name` replaces the upload's own, whose encoding in a form is ambiguous. Raises NotTaken if the upload is refused.
    """
    name = name or upload.name or ""
    extension = file_names.extension_of(name)
    if is_attachment(upload, name):
        return attachment_add(user, upload, name, key)
    try:
        return picture_add(user, upload, key)
    except NotTaken as refusal:
        if refusal.code == "no_picture" and extension not in (*PICTURE_EXTENSIONS, *FILE_MEDIA_TYPES):
            raise NotTaken("file_type") from refusal
        raise


def alt_of(request: HttpRequest) -> str:
    """Return the typed alt text or a default. The file's name is never used, because it may reveal a place or a time."""
    return request.POST.get(ALT, "").strip() or _("Picture")


def note_posted(user: User, form: Form) -> None:
    """Mark the pictures in a saved text as posted. They are then no longer drafts, and are removed once no text uses them."""
    # `seen_at` has to change even if it is recent, because that stops a sweep which has just found the picture unused.
    uses.note_seen(user, uses.ids_in(form.cleaned_data["content"]), precision=timedelta(0))
