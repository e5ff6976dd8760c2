"""Waiting for a condition with a deadline; nothing here or in the tests takes time itself as a sign."""

import time

POLL_SECONDS = 0.02
# No wait fails sooner, so that a busy machine fails no test. Below the 30 s of the broker's default retry interval and sink drain.
HANG_TIMEOUT = 25.0


def generous(seconds: float) -> float:
    """The timeout for something that is expected within `seconds`."""
    return max(seconds, HANG_TIMEOUT)


def pause(polled: float, waiting: float) -> None:
    """Sleeps between two polls: longer after a costly poll, which began at `polled`, and in a long wait, which began at `waiting`."""
    now = time.monotonic()
    time.sleep(max(POLL_SECONDS, min(3 * (now - polled), 0.25), min((now - waiting) / 10, 0.1)))


def wait_for(condition, deadline=HANG_TIMEOUT, what="the condition"):
    """Calls `condition` until it returns something true, and returns that. Fails after `generous(deadline)` seconds, with the last value."""
    deadline = generous(deadline)
    end = time.monotonic() + deadline
    while True:
        began = time.monotonic()
        value = condition()
        if value:
            return value
        if began >= end:
            described = what() if callable(what) else what
            raise AssertionError(f"waited {deadline} s for {described}; last value: {value!r}")
        pause(began, end - deadline)


def repeat(step, times: int, what: str) -> None:
    """Calls `step(number)` so many times, with one timeout for all: a step that stalls each time adds up to a hang."""
    end = time.monotonic() + HANG_TIMEOUT
    for number in range(times):
        assert time.monotonic() < end, f"waited {HANG_TIMEOUT} s for {times} {what}; {number} are done"
        step(number)


def holds_for(condition, seconds, what="the condition"):
    """Fails if `condition` becomes false within `seconds`: for what must not happen."""
    end = time.monotonic() + seconds
    while (began := time.monotonic()) < end:
        assert condition(), f"{what} stopped holding"
        pause(began, end - seconds)
