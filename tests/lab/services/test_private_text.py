"""Text from a spec stays off the public port, and cannot control a terminal or forge a log line."""

from cases import case, create
from lab import wait_for


@case(hosts=1, agents=False)
def the_public_port_hides_a_command_that_failed(lab):
    host = lab["h1"]
    host.start_agent(api={"socket": host.kith_socket, "listen": "127.0.0.1:7118"}, timeout=60)
    wait_for(host.workers, 60, "the host is ready")
    create(host, "web", 1, "/PRIVATE-command", options=("--env", "PASSWORD=PRIVATE-value"))
    wait_for(lambda: b"PRIVATE" in host.kith.raw("GET", "/kith/v1/events")[1], 30, "the engine's error quotes the command")
    for route in ("status", "services", "tasks", "tasks?service=web", "containers", "explain/web.1", "events"):
        page = host.run("curl", "--noproxy", "*", "-sf", f"http://127.0.0.1:7118/kith/v1/{route}")
        assert page and "PRIVATE" not in page, (route, page)


@case(hosts=1)
def control_characters_from_the_engine_are_escaped(lab):
    host = lab["h1"]
    hostile = "/missing\x1b[2J\u009b\nMARK"
    for name, container in (("web", {"User": hostile}), ("waits", {"Mounts": [{"Type": "bind", "Source": hostile, "Target": "/data"}]})):
        host.kith.call("POST", "/services/create", {"Name": name, "TaskTemplate": {"ContainerSpec": {"Image": lab.image, **container}}})
    wait_for(lambda: "MARK" in host.log(), 30, "the engine's error quotes the user")
    wait_for(lambda: "MARK" in host.cli("status"), 30, "the warning quotes the path")
    for text in (host.log(), host.cli("events"), host.cli("status"), host.cli("service", "ps", "web", "--format", "json"),
                 host.kith_docker("service", "ps", "--no-trunc", "web"), host.kith_docker("service", "ps", "--no-trunc", "waits")):
        assert "MARK" in text and not any(raw in text for raw in ("\x1b", "\u009b", "\nMARK")), repr(text)
