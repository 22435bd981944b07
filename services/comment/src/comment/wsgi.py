"""The WSGI application, for `manage.py web`, `manage.py runserver` and `gunicorn comment.wsgi`."""

import os

from servicekit.rest.wsgi import get_wsgi_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "comment.settings")
application = get_wsgi_application()
