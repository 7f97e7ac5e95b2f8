"""Runs kith with the variables that the stacks in config/stacks need."""

import glob
import os
import subprocess

from host import REPO, Host, kith_binary
from lab import Lab

STACKS = os.path.join(REPO, "config", "stacks")
IMAGE = "stack:1"


def environment(lab: Lab, host: Host) -> dict[str, str]:
    """Every image is the lab's, every device one that is there, every directory below the lab's own."""
    folder = os.path.join(lab.dir, "data")
    password = os.path.join(folder, "password.txt")
    out = {"KITH_SOCKET": host.kith_socket, "DATA": folder, "MEDIA": f"{folder}/media", "ROOT": f"{folder}/root", "PASSWORD_FILE": password,
           "GPU": "/dev/null", "CORAL": "/dev/null", "ZIGBEE": "/dev/null", "TUN": "/dev/null", "KMSG": "/dev/null",
           "SHARE_TYPE": "tmpfs", "SHARE_OPTIONS": "size=1m", "SHARE_DEVICE": "tmpfs",
           "NEXTCLOUD_CRON": "/lab/term", "PROPAGATION": "rprivate",
           "FLOATING_IP": f"{lab.subnet}.200", "PRIVILEGED": str(getattr(lab, "privileged", False)).lower()}
    for path in glob.glob(os.path.join(STACKS, "*.yaml")):
        with open(path) as file:
            out |= {line.split("${")[1].split(":-")[0]: IMAGE for line in file if "image: ${" in line}
    return os.environ | out


def kith(lab: Lab, host: Host, *argv: str, folder: str = STACKS, text: str | None = None, check: bool = True,
         timeout: float = 120) -> subprocess.CompletedProcess[str]:
    done = subprocess.run([kith_binary(), *argv], capture_output=True, text=True, cwd=folder, env=environment(lab, host), timeout=timeout,
                          input=text or "")
    assert not check or done.returncode == 0, f"kith {' '.join(argv)}: {done.returncode}\n{done.stdout}{done.stderr}"
    return done
