"""Waiting for a condition."""

import time
from collections.abc import Callable
from typing import Any


def wait_for(condition: Callable[[], Any], timeout: float, what: str = "", every: float = 0.05) -> Any:
    """Polls until `condition()` is true and returns its value; AssertionError with its last value when time is up."""
    deadline = time.monotonic() + timeout
    while True:
        error = None
        try:
            value = condition()
            if value:
                return value
        except Exception as caught:  # a refused connection, an answer that is not there yet
            value, error = None, caught
        if time.monotonic() > deadline:
            last = repr(error) if error else repr(value)
            raise AssertionError(f"not within {timeout} s: {what or getattr(condition, '__name__', '')} (last: {last[:600]})")
        time.sleep(every)
