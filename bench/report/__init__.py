"""Turns measured figures into result tables, and writes those into the documentation."""
