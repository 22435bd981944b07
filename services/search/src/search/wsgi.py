"""The WSGI application, for `manage.py web`, `manage.py runserver` and `gunicorn search.wsgi`."""

import os

from servicekit.rest.wsgi import get_wsgi_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "search.settings")
application = get_wsgi_application()
