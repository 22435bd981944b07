"""Paths of the lessons and the drills."""

from django.urls import path

from board_web.learn import views

app_name = "learn"
urlpatterns = [
    path("learn", views.show_lessons, name="lessons"),
    path("learn/<int:number>", views.lesson, name="lesson"),
    path("console/drills", views.show_drills, name="drills"),
    path("console/drills/<slug:name>", views.drill, name="drill"),
]
