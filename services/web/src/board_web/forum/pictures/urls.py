"""URL routes of pictures and attachments. `accepts_tokens` lets programs use a page route with an API token.

`declare` attaches each route's access rule: OWN is for a logged-in member's own data, POSTS for readers of the site's posts.
"""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.forum.pictures import api, views
from board_web.shared.ui.reading import accepts_tokens

app_name = "pictures"
urlpatterns = [
    path("pictures", declare(Rule.OWN, views.add), name="add"),
    path("pictures/<str:name>", declare(Rule.POSTS, accepts_tokens(views.show)), name="picture"),
    path("pictures/<str:name>/thumbnail", declare(Rule.POSTS, accepts_tokens(views.show_thumbnail)), name="thumbnail"),
    path("v1/pictures", declare(Rule.OWN, api.PicturesView.as_view()), name="api-pictures"),
    path("v1/pictures/<slug:picture_id>", declare(Rule.OWN, api.PictureView.as_view()), name="api-picture"),
    path("files/<str:name>", declare(Rule.POSTS, accepts_tokens(views.download)), name="file"),
    path("v1/files", declare(Rule.OWN, api.FilesView.as_view()), name="api-files"),
    path("v1/files/<slug:file_id>", declare(Rule.OWN, api.FileView.as_view()), name="api-file"),
]
