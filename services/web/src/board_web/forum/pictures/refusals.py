"""The exception for a rejected upload, with a code for programs and a translated message for people."""

from http import HTTPStatus

from django.conf import settings
from django.utils.translation import gettext as _
from servicekit.rest.problems import BadInput

from board_web.base import picture_sizes
from board_web.shared.markup.picture_addresses import FILE_MEDIA_TYPES

# All other codes are problems of the file itself, and get status 400.
STATUSES = {
    "too_large": HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    "over_quota": HTTPStatus.CONFLICT,
    "deleted": HTTPStatus.CONFLICT,
    "too_often": HTTPStatus.TOO_MANY_REQUESTS,
    "busy": HTTPStatus.SERVICE_UNAVAILABLE,
    "not_stored": HTTPStatus.SERVICE_UNAVAILABLE,
    "logged_out": HTTPStatus.FORBIDDEN,
}


class NotTaken(BadInput):
    """The upload was rejected, and nothing was stored. `retry_after` is in seconds, if waiting would help."""

    def __init__(self, code: str, retry_after: int | None = None) -> None:
        super().__init__("file", _reason(code), code)  # The field, the message (`self.problem`) and the code.
        self.retry_after = retry_after
        self.answer = STATUSES.get(code, HTTPStatus.BAD_REQUEST), code, self.problem  # What the REST API responds with.


def _reason(code: str) -> str:
    reasons = {
        "no_picture": _("This is not a picture that the board can show. Choose a JPEG, PNG, WebP, GIF, HEIC, AVIF or BMP file."),
        "file_type": _("This kind of file cannot be attached. Put it into a ZIP file, or choose one of these: %(extensions)s."),
        "misnamed_picture": _("This file is a picture, although its name says otherwise. Add it as a picture."),
        "empty": _("This file is empty. Save it again, or choose another one."),
        "damaged": _("This picture is damaged or incomplete. Save it again, or choose another one."),
        "too_large": _("This is too large. A file, or all that are sent together, may have %(megabytes)d MB."),
        "too_many_pixels": _("This picture is too large. JPEG and HEIC may have %(photo)d megapixels, others %(other)d."),
        "too_long": _("This animation is too long. It may have %(frames)d frames, with %(animation)d megapixels in all."),
        "too_complex": _("This picture takes too much time or memory to read. Make it smaller, or save it as a JPEG."),
        "over_quota": _(
            "Your pictures and files may take %(quota)d MB, and there is no room for this one. "
            "Remove some from your posts or comments. Those that you never posted are removed after two days."
        ),
        "deleted": _("You have deleted this file since you first sent it. To add it again, start a new upload."),
        "too_often": _("You have sent a lot of files in a short time. Please try again in an hour."),
        "busy": _("The board is busy with other pictures. Please try again in a moment."),
        "not_stored": _("Pictures and files cannot be stored right now. Please try again later, or tell the staff."),
        "logged_out": _("You have been logged out. Log in, and add the file again."),
    }
    return reasons[code] % {
        "extensions": ", ".join(FILE_MEDIA_TYPES).upper(),
        "megabytes": picture_sizes.MEGABYTES_MAX,
        "photo": picture_sizes.PHOTO_MEGAPIXELS_MAX,
        "other": picture_sizes.MEGAPIXELS_MAX,
        "frames": picture_sizes.FRAMES_MAX,
        "animation": picture_sizes.ANIMATION_MEGAPIXELS_MAX,
        "quota": settings.PICTURE_QUOTA_MB,
    }
