"""The owner's phone: an ntfy receiver of alerts."""

import time
from pathlib import Path
from typing import Any

import stored_names
from host import Host
from outside import Ntfy
from polling import wait_for

SECRET = "sesame5e1f"  # the topic, a header and a task's command
TURN_S = 35  # by then a second host would have sent too


def add(host: Host, name: str, address: str, *options: str, check: bool = True) -> Any:
    file = Path(host.dir, "receiver")
    file.write_text(address)
    return host.cli("alerts", "add", name, str(file), *options, check=check, timeout=120)


def is_test(message: dict[str, Any]) -> bool:
    return message["message"].startswith("This is a test")


class Phone:
    """Reads each message of the receiver `phone` once, except the hosts' tests."""

    def __init__(self, host: Host, delay: str) -> None:
        self.ntfy, self.read = Ntfy(host.lab), 0
        add(host, "phone", f"{self.ntfy.url(SECRET)}\nX-Token: {SECRET}\n", "--delay", delay)
        assert self.testers() and not self.unread()

    def testers(self) -> list[str]:
        return sorted(one["message"].split("Sent by ")[1].split()[0] for one in self.ntfy.messages(SECRET) if is_test(one))

    def unread(self) -> list[str]:
        messages = [f"{one['title']}\n{one['message']}" for one in self.ntfy.messages(SECRET) if not is_test(one)]
        return [stored_names.check(one) for one in messages[self.read:]]

    def expect(self, *words: str) -> str:
        message = wait_for(self.unread, 240, f"a message with {words}", every=1)[0]
        self.read += 1
        assert all(word in message for word in words) and SECRET not in message, message
        return message

    def expect_silence(self) -> None:
        until = time.monotonic() + TURN_S
        wait_for(lambda: self.unread() or time.monotonic() > until, 2 * TURN_S, every=1)
        assert not self.unread(), self.unread()
