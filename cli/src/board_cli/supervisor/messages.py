"""The parts of the supervisor's messages that say why something has failed."""

import errno

from board_cli.running.processes.child import Child


def end_of_log(child: Child) -> str:
    return f"the end of {child.log_path}:\n{child.log_tail()}"


def explain(error: OSError) -> str:
    if error.errno == errno.ENOSPC:
        return f"the disk is full ({error.filename or 'while writing'}); free some space and start again"
    return str(error)
