"""A socket between a client and an agent, which ends the agent or the client in the moment it has answered."""

import os
import re
import select
import socket
import socketserver
import threading


class KillsUponAnswer:
    """Whatever is asked through `socket` reaches the host's agent. The first answer to a request that `change` matches is its last word:
    it is killed before the client hears of it. `status`: what that answer was. `kill`: what to do instead, after which `killed` is set."""

    def __init__(self, host, change, kill=None):
        self.host, self.change, self.status = host, re.compile(change, re.S), None
        self.kill, self.killed = kill or (lambda: host.agent.kill()), threading.Event()
        self.socket = os.path.join(host.dir, "relay.sock")

    def __enter__(self):
        relay = self

        class Handler(socketserver.BaseRequestHandler):
            def handle(self):
                relay.pass_on(self.request)

        self.server = socketserver.ThreadingUnixStreamServer(self.socket, Handler)
        self.server.daemon_threads = True
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()
        os.unlink(self.socket)

    def pass_on(self, client):
        asked, request = False, b""
        with socket.socket(socket.AF_UNIX) as agent:
            try:
                agent.connect(self.host.kith_socket)
                while True:
                    for side in select.select([client, agent], [], [])[0]:
                        data = side.recv(1 << 16)
                        if not data:
                            return
                        if side is client:
                            request += data
                            asked = asked or self.change.match(data) or self.change.match(request)
                        elif asked and self.status is None:
                            self.status = int(data.split()[1])
                            self.kill()
                            self.killed.set()
                        (agent if side is client else client).sendall(data)
            except OSError:
                pass  # one of the two is gone
