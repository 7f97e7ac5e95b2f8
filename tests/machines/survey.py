"""All that a program can leave behind on a guest, as lines to compare."""

from host import Host

# Docker's folders and the logs change with any use, so only kith's names count there.
CHANGING = ("/var/lib/docker", "/var/lib/containerd", "/var/log")
COMMANDS = {
    "file": f"find / -xdev \\( {' -o '.join(f'-path {path}' for path in CHANGING)} \\) -prune -o -print",
    "name": f"find {' '.join(CHANGING)} /run /tmp /dev/shm /sys/fs/cgroup /sys/fs/bpf -maxdepth 4 -iname '*kith*'",
    "content": "find /etc -type f -exec md5sum {} +",
    "unit": "systemctl list-units --all --plain --no-legend '*kith*'; systemctl list-units --failed --plain --no-legend",
    "process": "ps -eo args | grep -i '[k]ith' | grep -v '^bash -c' || true",
    "mount": "findmnt -rno TARGET",
    "link": "ls /sys/class/net",
    "address": "ip -4 -o address | cut -d' ' -f2-7",
    "route": "ip -4 route show table all",
    "rule": "ip -4 rule; ip -6 rule",
    "qdisc": "tc qdisc | cut -d' ' -f1-5",
    "nftables": "nft --stateless list ruleset 2>/dev/null",
    "socket": "ss -Hlntu | awk '{print $1, $5}' | grep -v '^tcp 127.0.0.1:'",
    "sysctl": "sysctl -a --pattern '^net.(ipv4.(ip_|conf.(all|default|ens3))|bridge|core)' 2>/dev/null | grep -v rss_key",
}
DOCKER_LISTS = {"container": ("ps", "-a", "--format", "{{.Names}}"), "network": ("network", "ls", "--format", "{{.Name}}"),
                "volume": ("volume", "ls", "-q"), "image": ("images", "--format", "{{.Repository}}:{{.Tag}}")}


def take(host: Host) -> set[str]:
    script = "\n".join(f"{{ {command}; }} | sed 's/^[[:space:]]*/{kind} /'" for kind, command in COMMANDS.items())
    lines = set(host.run("bash", "-c", f"set -eo pipefail\n{script}", timeout=300).splitlines())
    return lines | {f"{kind} {line}" for kind, words in DOCKER_LISTS.items() for line in host.docker(*words).splitlines()}
