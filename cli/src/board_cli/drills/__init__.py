"""Drills: experiments on a running board, most of which break it on purpose, measure the effect, and restore it."""
