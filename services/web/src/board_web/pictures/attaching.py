"""Pictures that come with the form of a post or a comment, as they do without JavaScript."""

from django.forms import Form
from django.http import HttpRequest
from django.utils.translation import gettext as _

from board_web.accounts.models import User
from board_web.pictures import receiving, uses
from board_web.pictures.adding import picture_add
from board_web.pictures.refusals import NotTaken

FILES, ALT = "pictures", "picture_alt"
FILES_MAX = 20
NAME_SHOWN = 60


def attach(request: HttpRequest, user: User, form: Form) -> None:
    """Store them, and add them to the end of the text; one that is refused is an error of the form. Before `is_valid`."""
    uploads, added, problems = request.FILES.getlist(FILES), [], []
    try:
        receiving.require_whole(request)
    except NotTaken as refusal:
        uploads, problems = [], [refusal.problem]
    if len(uploads) > FILES_MAX:
        uploads, problems = [], [_("Choose at most %(count)d pictures at a time.") % {"count": FILES_MAX}]
    for upload in uploads:
        try:
            # Each page that is sent out has another token.
            picture = picture_add(user, upload, request.POST.get("csrfmiddlewaretoken"))
            added.append(picture.address.markdown(alt_of(request)))
        except NotTaken as refusal:
            problems.append(f"{(upload.name or '')[:NAME_SHOWN]}: {refusal.problem}")
    if added:
        typed = request.POST.copy()
        typed["content"] = "\n\n".join(filter(None, [request.POST.get("content", "").rstrip(), *added]))
        # Pages of errors keep the text of the request.
        form.data = request.POST = typed  # type: ignore[assignment] # the stubs know it as immutable
        if not problems:
            for upload in request.FILES.pop(FILES):
                upload.close()
    for problem in problems:
        form.add_error(None, problem)


def alt_of(request: HttpRequest) -> str:
    """The description that was typed. Never the name of the file, which may tell a place or a time."""
    return request.POST.get(ALT, "").strip() or _("Picture")


def note_posted(user: User, form: Form) -> None:
    """The form's text was saved: from here on its pictures go when it goes."""
    uses.note_seen(user, uses.ids_in(form.cleaned_data["content"]))
