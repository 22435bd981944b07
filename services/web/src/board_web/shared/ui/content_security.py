"""The Content-Security-Policy header of all pages."""

# It allows `data:` images, because the icons are data URLs in the stylesheet.
POLICY = (
    "default-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; object-src 'none'"
)
