"""TLS from Kafka's `ssl.*` settings, for clients and brokers. All cryptography is that of Python's `ssl`.

`stores` reads keys and certificates, `contexts` makes an `ssl.SSLContext` of them, `session` is one connection without its
socket, `subjects` reads the names in a certificate, and `failures` puts errors into words. Import them only when TLS is used:
`ssl` takes time to load, and a browser lacks it.
"""
