"""The plugin of Celery's command line: `celery tinykraft` runs the command `tinykraft-celery` with the app's broker URL.

kombu has no entry point for transports, but the `celery` command loads the entry points `celery.commands` when it starts.
That imports this package, which registers the URL scheme, so `celery -b tinykraft://... inspect ping` works without an app.
"""

import click


@click.command(name="tinykraft", add_help_option=False, context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
@click.pass_context
def tinykraft(context: click.Context, arguments: tuple[str, ...]) -> None:
    """Create and count queues, and list or requeue dead tasks."""
    # Every `celery` command imports this module, so the transport is loaded only when it is needed.
    from tinykraft_celery.command import main  # noqa: PLC0415
    from tinykraft_celery.transport import Transport  # noqa: PLC0415

    with context.obj.app.connection_for_write() as connection:
        if not isinstance(connection.transport, Transport):
            raise click.UsageError("the broker URL does not begin with tinykraft://; name your app with -A, or the URL with -b")
        context.exit(main([connection.transport.urls[0], *arguments], context.obj.app.conf.broker_transport_options))
