"""The monitor of consumer groups: the command `tinykraft-monitor`, and the parts of it that a board shares.

It needs neither Django nor a board. This file imports nothing, so that `options` can be used before anything is installed.
"""
