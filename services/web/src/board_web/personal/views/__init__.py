"""The pages, one module for each part."""
