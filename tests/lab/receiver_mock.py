"""Answers as Gotify, Discord, Telegram and Healthchecks are documented to: `receiver_mock.py PORT FOLDER`.

What it accepts is a line in FOLDER/accepted. The only valid token, and the only check, is the content of FOLDER/token.
"""

import http.server
import json
import sys
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

Answer = tuple[int, Any]  # the body is JSON unless it is a string


class Receivers(http.server.BaseHTTPRequestHandler):
    folder: Path

    def accept(self, service: str, fields: dict[str, Any]) -> None:
        with open(self.folder / "accepted", "a") as accepted:
            accepted.write(json.dumps({"service": service, "from": self.client_address[0], **fields}) + "\n")

    def gotify(self, valid: bool, body: dict[str, Any]) -> Answer:
        if not valid:
            return 401, {"error": "Unauthorized", "errorCode": 401, "errorDescription": "you need to provide a valid access token"}
        if not body.get("message"):
            return 400, {"error": "Bad Request", "errorCode": 400, "errorDescription": "Field 'message' is required"}
        self.accept("gotify", {"priority": 0, **body})
        return 200, {"id": 1, **body}

    def discord(self, valid: bool, waits: bool, body: dict[str, Any]) -> Answer:
        if not valid:
            return 401, {"message": "Invalid Webhook Token", "code": 50027}
        if not body.get("content"):
            return 400, {"message": "Cannot send an empty message", "code": 50006}
        if len(body["content"]) > 2000:
            return 400, {"message": "Invalid Form Body", "code": 50035}
        self.accept("discord", {"waits": waits, **body})
        return (200, {"id": "1", **body}) if waits else (204, "")

    def telegram(self, fields: dict[str, Any]) -> Answer:
        if not fields.get("chat_id"):
            return 400, {"ok": False, "error_code": 400, "description": "Bad Request: chat_id is empty"}
        self.accept("telegram", fields)
        return 200, {"ok": True, "result": {"message_id": 1}}

    def route(self) -> Answer:
        url, token = urlsplit(self.path), (self.folder / "token").read_text()
        query = {name: values[0] for name, values in parse_qs(url.query).items()}
        data = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = json.loads(data) if self.headers.get("Content-Type") == "application/json" else {}
        if url.path == "/message":
            return self.gotify(query.get("token", self.headers.get("X-Gotify-Key")) == token, body)
        if url.path.startswith("/api/webhooks/"):
            return self.discord(url.path.endswith(f"/{token}"), query.get("wait") == "true", body)
        if url.path == f"/bot1:{token}/sendMessage":
            return self.telegram(query | body)
        if url.path.startswith("/ping/"):
            return 200, "OK" if url.path.endswith(f"/{token}") else "OK (not found)"
        if url.path.startswith("/login/"):
            return 200, "<html>Please log in</html>"
        return 404, f"Cannot {self.command} {self.path}"

    def answer(self) -> None:
        status, body = self.route()
        data = (body if isinstance(body, str) else json.dumps(body)).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data)

    do_GET = do_HEAD = do_POST = answer


if __name__ == "__main__":
    Receivers.folder = Path(sys.argv[2])
    http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Receivers).serve_forever()
