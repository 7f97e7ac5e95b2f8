"""A volume plugin of Docker whose volumes are folders below one path. It runs on a lab host: volume_plugin.py NAME PATH."""

import http.server
import json
import os
import socketserver
import sys

FOLDER = "/run/docker/plugins"


class Plugin(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        name = (json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}") or {}).get("Name", "")
        path = os.path.join(sys.argv[2], name)
        if self.path.endswith("Create"):
            os.makedirs(path, exist_ok=True)
        answer = {"Implements": ["VolumeDriver"], "Capabilities": {"Scope": "global"}, "Mountpoint": path,
                  "Volume": {"Name": name, "Mountpoint": path}, "Volumes": [{"Name": one} for one in os.listdir(sys.argv[2])]}
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(answer if os.path.isdir(path) else {"Err": "no such volume"}).encode())


if __name__ == "__main__":
    os.makedirs(FOLDER, exist_ok=True)
    socketserver.ThreadingUnixStreamServer(f"{FOLDER}/{sys.argv[1]}.sock", Plugin).serve_forever()
