"""The questions and explanations of the drills (failure experiments) and lessons, in Korean and English.

This package has only texts. The drills' code is in `board_cli.drills`, and the web pages are in `board_web.kafka.learn`.
"""
