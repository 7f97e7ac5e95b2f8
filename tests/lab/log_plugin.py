"""A log driver of Docker that discards what it gets. It runs on a lab host: log_plugin.py NAME."""

import http.server
import json
import os
import shutil
import socketserver
import sys
import threading

FOLDER = "/run/docker/plugins"


def discard(fifo: str) -> None:
    with open(fifo, "rb") as source, open(os.devnull, "wb") as nowhere:
        shutil.copyfileobj(source, nowhere)


class Plugin(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        asked = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path.endswith("StartLogging"):
            threading.Thread(target=discard, args=(json.loads(asked)["File"],), daemon=True).start()
        self.wfile.write(b'HTTP/1.0 200 OK\r\n\r\n{"Implements": ["LogDriver"]}')


class Server(socketserver.ThreadingUnixStreamServer):
    request_queue_size = 128  # all containers start at once


if __name__ == "__main__":
    os.makedirs(FOLDER, exist_ok=True)
    Server(f"{FOLDER}/{sys.argv[1]}.sock", Plugin).serve_forever()
