"""What the drills and the lessons ask and explain, in Korean and English.

Words alone. What a drill does and measures is in `board_cli.drills`; the pages are in `board_web.learn`.
"""
