"""Waits until a condition is true, and fails after a timeout."""

import time


def wait_until(condition, what: str, seconds: float = 30.0, interval: float = 0.02, longest: float = 0.0):
    """Returns the first true value of `condition()`. If there is none in time, it fails with `what` in the message.

    A condition is also not true yet if it looks up an entry or a line that is not there yet. With
    `longest`, the pauses grow up to that length, but stay within a tenth of the time waited.
    """
    start = time.monotonic()
    while True:
        missing = None
        try:
            if value := condition():
                return value
        except LookupError as error:
            missing = error
        waited = time.monotonic() - start
        if waited > seconds:
            raise TimeoutError(f"after {seconds:g} s still not so: {what}") from missing
        time.sleep(max(interval, min(waited / 10, longest)))


def wait_for_servers(condition, what: str, seconds: float = 30.0):
    """Like `wait_until`, for a state that lasts. It asks less and less often, because answers keep servers busy."""
    return wait_until(condition, what, seconds, longest=0.25)
