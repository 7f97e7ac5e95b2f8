"""Headless Chromium on a host of the lab, driven through its DevTools pipe with real mouse and key events."""

import base64
import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

from downloads import Unavailable
from host import Host
from polling import wait_for

FLAGS = ("--headless", "--remote-debugging-pipe", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
         "--disable-background-networking", "--disable-component-update", "--disable-extensions", "--disable-dev-shm-usage",
         "--hide-scrollbars", "--no-proxy-server", "--host-resolver-rules=MAP *.lan 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
         "--no-sandbox")  # the lab runs as root
KEY_CODES = {"Tab": 9, "Enter": 13, "Escape": 27}
DESKTOP = (1280, 800)
PHONE = (320, 640)


def chromium() -> str:
    if path := shutil.which("chromium"):
        return path
    raise Unavailable("chromium is not installed; run `./run setup`")


class Browser:
    """One tab. It ends with its host. Names that end in .lan resolve to that host's loopback, and no others resolve."""

    def __init__(self, host: Host) -> None:
        profile = os.path.join(host.dir, "chromium")
        with open(os.path.join(host.dir, "chromium.log"), "ab") as log:
            self.process = host.spawn("sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >&2', "-", chromium(), *FLAGS,
                                      f"--user-data-dir={profile}", "about:blank", stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                      stderr=log, env=os.environ | {"HOME": profile, "TMPDIR": host.dir})
        self.requests: list[str] = []  # every address that a page has asked for
        self.errors: list[str] = []  # uncaught exceptions, and violations of a page's policy
        self._unread = b""
        self._number = 0
        self._session: dict[str, str] = {}
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self._session = {"sessionId": self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]}
        for domain in ("Page", "Runtime", "Network", "Log"):
            self.call(f"{domain}.enable")
        self.emulate(DESKTOP, "light")

    def close(self) -> None:
        self._session = {}
        self.call("Browser.close")
        self.process.wait(30)

    def _receive(self) -> dict[str, Any]:
        while b"\0" not in self._unread:
            more = self.process.stdout.read1(1 << 20)
            if not more:
                raise RuntimeError("Chromium has ended; see chromium.log in its host's folder")
            self._unread += more
        message, _, self._unread = self._unread.partition(b"\0")
        return dict(json.loads(message))

    def call(self, method: str, **params: Any) -> Any:
        self._number += 1
        self.process.stdin.write(json.dumps({"id": self._number, "method": method, "params": params, **self._session}).encode() + b"\0")
        self.process.stdin.flush()
        while (message := self._receive()).get("id") != self._number:
            event, details = message.get("method"), message.get("params", {})
            if event == "Network.requestWillBeSent":
                self.requests.append(details["request"]["url"])
            elif event == "Runtime.exceptionThrown" or (event == "Log.entryAdded" and details["entry"]["source"] == "security"):
                self.errors.append(json.dumps(details))
        if "error" in message:
            raise RuntimeError(f"{method}: {message['error']}")
        return message["result"]

    def js(self, expression: str) -> Any:
        answer = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        if "exceptionDetails" in answer:
            raise RuntimeError(f"{expression}: {answer['result'].get('description')}")
        return answer["result"].get("value")

    def open(self, url: str) -> None:
        self.call("Page.navigate", url=url)

    def reload(self) -> None:
        self.js("window.outdated = true")
        self.call("Page.reload")
        wait_for(lambda: self.js("!window.outdated && !!document.querySelector('nav')"), 30, "the page is loaded again", every=0.2)

    def emulate(self, size: tuple[int, int], scheme: str) -> None:
        self.call("Emulation.setDeviceMetricsOverride", width=size[0], height=size[1], deviceScaleFactor=1, mobile=False)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def texts(self, selector: str) -> list[str]:
        """Of every match, with runs of white space as one blank."""
        found = self.js(f"[...document.querySelectorAll({json.dumps(selector)})].map(one => one.innerText)")
        return [" ".join(text.split()) for text in found]

    def wait_text(self, selector: str, text: str, timeout: float = 30) -> None:
        def shown() -> bool:
            found = self.texts(selector)
            assert any(text in one for one in found), found
            return True

        wait_for(shown, timeout, f"{selector} shows {text!r}", every=0.2)

    def click(self, selector: str, text: str) -> None:
        """On the first match with exactly this text or label, once there is one."""
        find = f"""(() => {{
            const one = [...document.querySelectorAll({json.dumps(selector)})].find(
                one => !one.disabled && [one.innerText.trim(), one.ariaLabel].includes({json.dumps(text)}));
            one?.scrollIntoView({{block: "center"}});
            const box = one?.getBoundingClientRect();
            if (one) addEventListener("click", event => {{
                window.missed = !one.contains(event.target);
                if (window.missed) event.preventDefault(), event.stopPropagation();
            }}, {{capture: true, once: true}});
            return box && {{x: box.x + box.width / 2, y: box.y + box.height / 2}};
        }})()"""

        def hit() -> bool:
            """An answer that arrives meanwhile can move it away from under the pointer."""
            if not (point := self.js(find)):
                return False
            for kind in ("mousePressed", "mouseReleased"):
                self.call("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1, **point)
            return not self.js("window.missed")

        wait_for(hit, 30, f"a click on {selector} {text!r}", every=0.2)

    def press(self, *keys: str) -> None:
        """Characters, or names in KEY_CODES."""
        for key in keys:
            text = {"Enter": "\r"}.get(key, "" if key in KEY_CODES else key)
            code = KEY_CODES.get(key) or ord(key.upper())
            self.call("Input.dispatchKeyEvent", type="keyDown", key=key, text=text, windowsVirtualKeyCode=code)
            self.call("Input.dispatchKeyEvent", type="keyUp", key=key, windowsVirtualKeyCode=code)

    def tab_to(self, text: str) -> None:
        for _ in range(60):
            self.press("Tab")
            if self.js("document.activeElement.innerText.trim()") == text:
                return
        raise AssertionError(f"the Tab key does not reach {text!r}")

    def screenshot(self, path: Path) -> None:
        """Of the whole page."""
        clip = self.js("({x: 0, y: 0, width: innerWidth, height: document.documentElement.scrollHeight, scale: 1})")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(base64.b64decode(self.call("Page.captureScreenshot", clip=clip, captureBeyondViewport=True)["data"]))
