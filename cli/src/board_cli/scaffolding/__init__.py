"""Writes a new service into a checkout: the rules for its name, and the rendering of cli/service_template."""
