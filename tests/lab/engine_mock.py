"""A mock of Docker's API that reports any version."""

import contextlib
import http.server
import json
import socketserver
import threading
from collections.abc import Iterator
from typing import Any


@contextlib.contextmanager
def mock_engine(path: str, api: str, info: dict[str, Any]) -> Iterator[None]:
    """An engine without containers or networks."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_DELETE(self) -> None:
            self.send_response_only(404)
            self.end_headers()

        def do_GET(self) -> None:
            self.send_response_only(200)
            self.send_header("Api-Version", api)
            self.end_headers()
            if "/events" in self.path:
                self.rfile.read()
            else:
                self.wfile.write(json.dumps(info if self.path.endswith(("/info", "/version")) else []).encode())

    with socketserver.ThreadingUnixStreamServer(path, Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()
