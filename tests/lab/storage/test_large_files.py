"""Large busy files: what a round reads, what happens without tracing, and what it must not disturb."""

import concurrent.futures
import os
import re
import time

import outside
from cases import case, create
from copies import FOLDER, LABELS, PHOTO, break_sector, metric, mount_small_disk, volume_path, wait_standby, warnings
from folders import own_folders
from lab import wait_for
from phone import Phone
from suggestions import follow

STEADY = "echo $RANDOM | dd of=/data/large bs=4k seek=$((1000 + RANDOM % 50)) conv=notrunc status=none; echo $RANDOM 1<> /data/small"
SPINNING = "echo $((n+=1)) 1<> /data/large; usleep 2000"


def busy_service(host, megabytes, step, *options):
    host.docker("run", "--rm", "--network=none", "-v", "db:/data", host.lab.image,
                "dd", "if=/dev/zero", "of=/data/large", "bs=1M", f"count={megabytes}")  # BusyBox's head copies byte by byte
    create(host, "db", 1, "sh", "-c", f"trap exit TERM; while :; do {step}; done",
           options=("--no-resolve-image", "--mount=source=db,target=/data", *LABELS, *options))
    wait_for(lambda: host.engine.running("db"), 60, "it runs")


def doctor(host):
    return host.cli("doctor", check=False, timeout=60).stdout


def next_image(host):
    begun = time.monotonic()
    wait_for(lambda: time.monotonic() - begun > metric(host, "kith_volume_copy_lag_seconds"), 120, "copying goes on", every=0.2)


def restart_with(host, **volumes):
    host.stop_agent()
    host.start_agent(volumes=volumes)


@case(hosts=2, systemd=("h1",), seconds=240, patient=True)
def the_copiers_unit_reads_only_the_changed_ranges(lab):
    first = lab[0]
    busy_service(first, 200, f"{STEADY}; usleep 50000")
    wait_standby(first)
    wait_for(lambda: "only the changed ranges" in doctor(first), 60, "doctor names the method", every=1)
    counters = first.path(f"/proc/{first.unit_property('MainPID', 'kith-copier')}/io")
    before = int(counters.read_text().split()[1])
    for _ in range(3):
        next_image(first)
    assert int(counters.read_text().split()[1]) - before < 200e6
    assert "equal to the primary" in first.cli("volume", "verify", "db", timeout=90)


@case(hosts=2, systemd=("h1",), seconds=240, patient=True)
def the_copiers_unit_sends_a_new_owner_without_reading_the_file(lab):
    first = lab[0]
    busy_service(first, 200, "sleep 1")
    written = time.monotonic()
    wait_standby(first)
    counters = first.path(f"/proc/{first.unit_property('MainPID', 'kith-copier')}/io")

    def read():
        return int(counters.read_text().split()[1])

    wait_for(lambda: time.monotonic() > written + 12, 30, "the file is due for its second reading", every=0.5)
    first.cli("volume", "verify", "db", timeout=90)  # which includes that
    before = read()
    for owner in (1000, 1001):
        first.docker("exec", first.docker("ps", "-q").strip(), "chown", "-R", str(owner), "/data")
        next_image(first)
    assert read() - before < 20e6
    assert "equal to the primary" in first.cli("volume", "verify", "db", timeout=90)


@case(hosts=2, needs=(outside.programs,), seconds=400, patient=True)
def a_change_without_an_event_is_repaired_and_raises_an_alert(lab):
    first, second = lab
    disk = f"{own_folders(lab)}/disk"
    lab.each(lambda host: mount_small_disk(host, disk, 200))
    large, copy = first.path(f"{disk}/data/large"), second.path(f"{disk}/.kith-standby-data/copy/large")
    large.parent.mkdir()
    large.write_text("x" * (8 << 20) + PHOTO)
    create(first, "db", 1, "sh", "-c", f"trap exit TERM; while :; do {STEADY}; usleep 100000; done",
           options=("--no-resolve-image", f"--mount=type=bind,source={disk}/data,target=/data", *FOLDER))
    wait_standby(first, f"{disk}/data")
    wait_for(lambda: "only the changed ranges" in doctor(first), 60, "ranges are in use", every=1)
    phone = Phone(second, "10s")

    break_sector(first, disk)  # beneath the file system, so no event names it
    with open(large, "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    changed = large.read_bytes()[8 << 20:]
    assert changed != PHOTO.encode()
    wait_for(lambda: copy.read_bytes()[8 << 20:] == changed, 60, "the audit sends the block", every=0.5)
    phone.expect("/large had a change that the kernel did not report")
    restart_with(first)
    wait_for(lambda: "large files whole" in doctor(first) and "did not report" in warnings(first), 60, "both outlast a restart", every=1)
    follow(first, warnings(first), "kith volume verify")
    wait_for(lambda: "did not report" not in warnings(second), 30, "the fault ends", every=0.5)


@case(hosts=2, seconds=240, patient=True)
def a_verification_waits_for_a_copier_that_is_starting(lab):
    first = lab[0]
    busy_service(first, 5, "sleep 1")
    wait_standby(first)
    for _ in range(3):
        restart_with(first)
        assert "equal to the primary" in first.cli("volume", "verify", "db", timeout=90)


@case(hosts=2, seconds=400, patient=True)
def without_ranges_copying_goes_on_and_status_names_the_file(lab):
    first = lab[0]
    restart_with(first, ranges="off")
    busy_service(first, 1000, SPINNING, "--label=io.kith.volume-max-lag=2m")  # which bounds a rest
    wait_for(lambda: "large in volume db keeps changing" in warnings(first), 240, "status names the file", every=1)
    assert "volumes.ranges is off" in doctor(first)
    next_image(first)


@case(hosts=2, seconds=600, patient=True)
def a_file_that_needs_a_long_freeze_is_copied_once_it_rests_or_the_owner_allows_that(lab):
    first, second = lab
    restart_with(first, ranges="off", max_freeze_ms=60000)
    busy_service(first, 1000 * min(os.cpu_count(), 8), f"[ -e /data/rests ] && sleep 1 && continue; {SPINNING}")
    wait_standby(first, lag=120, timeout=300)
    refusal = re.compile("large in volume db is in use.* would freeze its service.*volumes.max_freeze_ms")
    rests = volume_path(first, "db") / "rests"
    rests.touch()
    restart_with(first, ranges="off", max_freeze_ms=200)
    next_image(first)

    rests.unlink()
    wait_for(lambda: refusal.search(warnings(first)), 120, "status names the file and the setting", every=1)
    refused = time.monotonic()
    wait_for(lambda: 10 < time.monotonic() - refused < metric(first, "kith_volume_copy_lag_seconds"), 60, "the lag grows", every=1)
    verified = first.cli("volume", "verify", "db", check=False, timeout=120)
    assert verified.returncode != 0 and refusal.search(verified.stdout + verified.stderr), verified
    rests.touch()
    next_image(first)
    wait_for(lambda: not refusal.search(warnings(first)), 30, "the warning ends", every=1)

    rests.unlink()
    wait_for(lambda: refusal.search(warnings(first)), 120, "it is refused again", every=1)
    rests.with_name("last").write_text("write")
    first.kith_docker("node", "update", "--availability", "drain", "h1")
    wait_for(lambda: second.engine.running("db"), 120, "a drain hands over", every=0.5)
    assert (volume_path(second, "db") / "last").read_text() == "write"


@case(hosts=2, systemd=("h1",), seconds=400, patient=True)
def a_copier_that_may_not_trace_reads_whole_files_and_doctor_says_why(lab):
    first = lab[0]
    (first.units / "kith-copier.service.d").mkdir(exist_ok=True)
    (first.units / "kith-copier.service.d" / "confined.conf").write_text("[Service]\nSystemCallFilter=~perf_event_open:EPERM\n")
    first.systemctl("daemon-reload")
    first.systemctl("restart", "kith-copier")
    busy_service(first, 100, SPINNING)
    wait_standby(first, lag=60)
    wait_for(lambda: "large files whole" in doctor(first), 60, "doctor names the method", every=1)
    assert "not permitted" in doctor(first)
    for _ in range(2):
        next_image(first)
    assert "equal to the primary" in first.cli("volume", "verify", "db", timeout=120)


@case(hosts=2, seconds=400, patient=True)
def writes_that_outrun_the_link_are_copied_later_and_status_names_the_file(lab):
    first = lab[0]
    restart_with(first, bandwidth_mbit=24)
    busy_service(first, 24, "dd if=/dev/urandom of=/data/large bs=512k count=1 seek=$((n++ % 48)) conv=notrunc status=none; usleep 80000")
    cause = re.compile("large in volume db changes faster than the link.*never a part of a database")
    wait_for(lambda: cause.search(warnings(first)), 240, "status names the file", every=1)
    next_image(first)


@case(hosts=2, seconds=400, patient=True)
def no_exec_and_no_health_check_fails_in_a_freeze(lab):
    first = lab[0]
    # Many small files make each freeze long enough to be met.
    busy_service(first, 3, "for i in $(seq 20); do [ -e /data/$i ] || cp /data/large /data/$i; echo $RANDOM 1<> /data/$i; done",
                 "--health-cmd=true", "--health-interval=200ms", "--health-retries=1")
    wait_standby(first, lag=30)
    container, = (one["Id"] for one in first.engine.containers("db"))
    enough = metric(first, "kith_volume_pauses_total") + 25

    def ask(docker):
        while metric(first, "kith_volume_pauses_total") < enough:
            assert docker("exec", container, "echo", "dump") == "dump\n"

    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(ask, (first.docker, first.kith_docker)))
    assert [one["Id"] for one in first.engine.containers("db")] == [container]
