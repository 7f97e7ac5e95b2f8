"""Process 1 of a systemd host: shields the machine from what systemd changes at boot, then executes systemd.

    systemd_init.py HOSTNAME HOST_FOLDER CGROUP SYSTEMD FOLDER_TO_KEEP_VISIBLE...
"""

import ctypes
import os
import socket
import stat
import subprocess
import sys
from pathlib import Path

from host_init import MS_BIND, MS_RDONLY, hide_br_netfilter, mount, new_boot_id, replace_resolv_conf

CLONE_NEWCGROUP = 0x02000000
MS_REMOUNT, MS_REC = 32, 16384
UNIT_FOLDERS = {"etc": "/etc/systemd/system", "usr": "/usr/lib/systemd/system"}
DRIVE_FOLDERS = {"docker": "/var/lib/docker", "kith": "/var/lib/kith", "srv": "/var/data"}
DATA_ROOT_FILE = "data-root"  # in the folder of a host that has a disk: where Docker's part of that is mounted
SPARE_FOLDER = "/var/spare"  # on the system disk of a host that has a data disk
DEVICES = {"null": (1, 3), "zero": (1, 5), "full": (1, 7), "random": (1, 8), "urandom": (1, 9), "tty": (5, 0)}


def enter_cgroup(cgroup: Path) -> None:
    """systemd manages only what is below this group."""
    (cgroup / "cgroup.procs").write_text("0")
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWCGROUP) != 0:
        raise OSError(ctypes.get_errno(), "unshare the cgroup namespace")


def mount_drives(folder: Path) -> None:
    """The disks of drives.py, if the host has any. The host's own /dev has no loop devices, so this comes first."""
    for image in folder.glob("*drive.ext4"):
        image.with_suffix("").mkdir(exist_ok=True)
        subprocess.run(["mount", "--no-mtab", "-o", "loop,noinit_itable", image, image.with_suffix("")], check=True)


def mount_kernel_folders() -> None:
    mount(b"proc", b"/proc")
    for shared in (b"/proc/sys/fs", b"/proc/sys/kernel", b"/proc/sys/vm"):
        mount(shared, shared, flags=MS_BIND)
        mount(shared, shared, flags=MS_BIND | MS_REMOUNT | MS_RDONLY)
    subprocess.run(["umount", "--lazy", "--no-mtab", "/sys"], check=True)  # in this mount namespace, which is private
    mount(b"sysfs", b"/sys", flags=MS_RDONLY)
    mount(b"cgroup2", b"/sys/fs/cgroup")
    mount(b"tmpfs", b"/dev", b"mode=755")
    for name, numbers in DEVICES.items():
        os.mknod(f"/dev/{name}", stat.S_IFCHR, os.makedev(*numbers))
        os.chmod(f"/dev/{name}", 0o666)
    os.mkdir("/dev/net")
    os.mknod("/dev/net/tun", stat.S_IFCHR | 0o600, os.makedev(10, 200))
    os.mkdir("/dev/pts")
    mount(b"devpts", b"/dev/pts", b"newinstance,ptmxmode=666")
    os.symlink("pts/ptmx", "/dev/ptmx")


def mount_disk(folder: Path, visible: list[str]) -> None:
    """Writes to the system's folders end up in the host's folder, and survive a reboot of the host."""
    binds = {path: os.open(path, os.O_PATH) for path in visible} | {"/var/lib/kith": os.open(folder / "kith", os.O_PATH)}
    for name in ("etc", "usr", "var"):
        upper, work = folder / "disk" / name, folder / "disk" / f"{name}.work"
        upper.mkdir(parents=True, exist_ok=True)
        work.mkdir(exist_ok=True)
        mount(b"overlay", f"/{name}".encode(), f"lowerdir=/{name},upperdir={upper},workdir={work}".encode())
    if not (folder / "disk/etc/fstab").exists():  # kith trusts only a mount that each boot makes
        Path("/etc/fstab").write_text("overlay /usr overlay defaults\n")
    for name, path in UNIT_FOLDERS.items():  # empty at first, so that none of the machine's units runs
        (folder / "disk" / "units" / name).mkdir(parents=True, exist_ok=True)
        os.makedirs(path, exist_ok=True)
        mount(bytes(folder / "disk" / "units" / name), path.encode(), flags=MS_BIND)
    mount(b"tmpfs", b"/run", b"mode=755")
    mount(b"tmpfs", b"/tmp")
    for path, descriptor in binds.items():
        os.makedirs(path, exist_ok=True)
        mount(f"/proc/self/fd/{descriptor}".encode(), path.encode(), flags=MS_BIND | MS_REC)


def bind_drive(drive: Path, places: dict[str, str]) -> None:
    """Before systemd starts an enabled unit that uses these folders."""
    for name, place in places.items():
        for path in (drive / name, Path(place)):
            path.mkdir(exist_ok=True)
        (drive / name).chmod(0o755 if name == "srv" else 0o700)
        mount(bytes(drive / name), place.encode(), flags=MS_BIND)


def main(hostname: str, folder: str, cgroup: str, systemd: str, *visible: str) -> None:
    if os.getpid() != 1:
        raise SystemExit("systemd_init.py runs only as process 1 of a lab host")
    enter_cgroup(Path(cgroup))
    mount_drives(Path(folder))
    mount_kernel_folders()
    mount_disk(Path(folder), list(visible))
    if Path(folder, "drive").exists():
        places = DRIVE_FOLDERS | {"docker": Path(folder, DATA_ROOT_FILE).read_text()}
        if Path(folder, "data-drive").exists():
            bind_drive(Path(folder, "data-drive"), {"srv": places["srv"]})
            places["srv"] = SPARE_FOLDER
        bind_drive(Path(folder, "drive"), places)
    replace_resolv_conf()
    new_boot_id()
    hide_br_netfilter()
    socket.sethostname(hostname)
    Path("/etc/hostname").write_text(f"{hostname}\n")
    Path("/usr/sbin/modprobe").unlink(missing_ok=True)
    Path("/usr/sbin/modprobe").symlink_to(Path(__file__).parent / "bin" / "modprobe")
    subprocess.run(["mount", "--make-rshared", "/"], check=True)
    os.chdir("/")
    os.write(1, b"ready\n")
    unit_path = [f"{folder}/units", f"{folder}/vendor-units", *UNIT_FOLDERS.values()]
    os.execve(systemd, [systemd, "--system", "--log-target=null"],
              {"container": "other", "SYSTEMD_UNIT_PATH": ":".join(unit_path),
               "SYSTEMD_GENERATOR_PATH": "/run/no-generators", "SYSTEMD_ENVIRONMENT_GENERATOR_PATH": "/run/no-generators"})


if __name__ == "__main__":
    main(*sys.argv[1:])
