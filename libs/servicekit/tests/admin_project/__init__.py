"""A Django project with the admin, whose own tests `../test_admin.py` runs in a process of their own."""
