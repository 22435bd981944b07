"""TLS from Kafka's `ssl.*` settings, for clients and brokers. All cryptography is that of Python's `ssl`.

`stores` reads keys and certificates, `contexts` builds an `ssl.SSLContext`, `session` is a connection without I/O, `subjects`
reads the names in a certificate, and `failures` explains errors. Import them only when TLS is used, because `ssl` is slow to load
and missing in the browser.
"""
