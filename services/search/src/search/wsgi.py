"""The WSGI application, which `manage.py web`, `manage.py runserver` and `gunicorn search.wsgi` all serve."""

import os

from servicekit.rest.wsgi import get_wsgi_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "search.settings")
application = get_wsgi_application()
