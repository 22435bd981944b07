"""Replacements for two native libraries that Pyodide lacks. In the browser, each is imported under the library's name."""
