"""Alerts reach a real ntfy, once for each cause."""

import contextlib
import json
import sys
from pathlib import Path

import outside
import versions
from cases import case, create
from copies import metric, wait_standby
from homelab import Homelab, site
from lab import wait_for
from notebook import Notebook
from outside import Ntfy
from phone import SECRET, Phone, add


def receivers(host):
    return {one["name"]: one for one in json.loads(host.cli("alerts", "ls", "--format", "json"))}


class Services(outside.Server):
    """Imitates Gotify, Discord, Telegram and Healthchecks."""

    port = 80

    def _commands(self):
        (self.dir / "token").write_text(SECRET)
        (self.dir / "accepted").touch()
        return [[sys.executable, str(Path(__file__).parents[1] / "receiver_mock.py"), str(self.port), str(self.dir)]]

    def accepted(self, service):
        return [one for one in map(json.loads, (self.dir / "accepted").read_text().splitlines()) if one["service"] == service]


def command_lines(host):
    lines = []
    for path in host.path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            lines.append(path.read_text().replace("\0", " "))
    return "\n".join(lines)


def copied_service(host, failover, *options):
    create(host, "db", 1, options=("--mount", "source=db,target=/data", "--label", "io.kith.volume-copies=2",
                                   "--label", f"io.kith.failover={failover}", *options))
    standby = wait_standby(host, timeout=120)
    return wait_for(lambda: next(one for one in host.lab if one.engine.running("db")), 60, "db runs"), standby


@case(hosts=3, systemd=True, needs=(outside.programs,), seconds=700)
def a_power_cut_of_the_sender_gives_one_message_and_one_recovery(lab):
    phone = Phone(lab[0], "40s")
    first, second, third = (lab[name] for name in receivers(lab[0])["phone"]["senders"])
    primary, _ = copied_service(first, "majority", "--constraint", f"node.hostname!={third.name}")
    for target in (second, first) if primary is first else (first,):  # planned moves send nothing
        target.cli("move", "db.1", target.name, timeout=120)
        wait_standby(target)
    wait_for(lambda: metric(second, "kith_project_synchronous") == 1, 120, "db is synchronous after its move", every=0.5)

    first.power_off()
    phone.expect(f"] {first.name} is down", f"db failed over from {first.name} to {second.name}", "no commit was lost",
                 "db would not survive the next failure", f"Sent by {second.name}")
    first.power_on()
    for other in (second, third):
        other.run("ip", "neighbour", "flush", "to", first.address)  # a lab host boots with another MAC address
    first.start_agent(timeout=60)
    phone.expect(f"] {first.name} is back")
    first.kith_docker("service", "scale", "-d", "db=0")
    phone.expect_silence()
    assert not any(SECRET in host.log() for host in lab)


@case(hosts=2, needs=(outside.programs,), seconds=700)
def a_pulled_cable_and_a_short_outage_are_each_reported_once(lab):
    phone = Phone(lab[0], "30s")
    primary, standby = copied_service(lab[0], "eager", "--label", "io.kith.volume-delay=5s")
    lab.cut(standby.name)
    phone.expect(f"] {standby.name} is down", "reaches no other host")
    wait_for(lambda: receivers(standby)["phone"]["state"] == "failing", 60, "the unplugged host fails to send", every=1)
    lab.heal(standby.name)
    assert f"{primary.name} is down" not in phone.expect(f"] {standby.name} is back")

    add(primary, "phone", phone.ntfy.url(SECRET), "--delay", "60s", "--no-test")
    primary.power_off()
    wait_for(lambda: standby.engine.running("db"), 90, "db fails over", every=0.3)
    primary.power_on()
    standby.run("ip", "neighbour", "flush", "to", primary.address)
    primary.start_agent(timeout=60)
    wait_standby(standby)
    standby.kill_agent()
    standby.start_agent()
    phone.expect(f"] db failed over from {primary.name} to {standby.name}", f"{primary.name} is up now")
    phone.expect_silence()

    # As after a crash during the promotion, only the copies' records tell of this failover.
    primary.cli("alerts", "rm", "phone")
    standby.power_off()
    wait_for(lambda: primary.engine.running("db"), 120, "db fails over again", every=0.3)
    add(primary, "phone", phone.ntfy.url(SECRET), "--delay", "5s", "--no-test")
    phone.expect(f"] {standby.name} is down", f"db failed over from {standby.name} to {primary.name}")


@case(hosts=2, systemd=True, patient=True, needs=(outside.programs,), seconds=700)
def an_outage_of_the_receiver_loses_nothing_and_shows_no_secret(lab):
    sender, mute = lab
    phone, other = Phone(sender, "10s"), Ntfy(lab)
    add(sender, "hook", other.url("hook"), "--format", "json")
    add(sender, "watch", other.url("watch/trigger"), "--heartbeat", "--every", "10s")

    def hooked():
        return [(one["code"], one["status"]) for posted in other.messages("hook") for one in json.loads(posted["message"])["alerts"]]

    mute.drop_in("[Service]\nInaccessiblePaths=/usr/bin/curl\n")
    mute.systemctl("restart", "kith")
    phone.expect("h2 cannot send alerts, because it has no curl")
    assert "h2 could not deliver to phone: curl is not installed" in sender.cli("alerts", "test", "--node", "h2", check=False).stderr

    phone.ntfy.ignore(sender)
    mute.stop_docker()
    wait_for(lambda: ("docker_down", "firing") in hooked(), 90, "the other receiver is not delayed", every=1)
    processes = wait_for(lambda: "curl -q -K -" in (lines := command_lines(sender)) and lines, 60, "curl waits", every=0.5)
    assert SECRET not in processes
    phone.ntfy.stop()
    phone.ntfy.ignore()
    wait_for(lambda: receivers(mute)["watch"]["state"] == "withheld", 60, "the heartbeat is withheld", every=1)
    beats = len(other.messages("watch"))
    mute.start_docker()
    wait_for(lambda: {("docker_down", "resolved"), ("alert_undelivered", "firing")} <= set(hooked()), 120, "the fault ends", every=1)
    shown = sender.cli("alerts", "ls") + mute.cli("status", check=False).stdout
    assert "Alerts cannot be delivered to phone" in shown and SECRET not in shown, shown
    for host in lab:
        host.kill_agent()
    assert len(other.messages("watch")) == beats

    phone.ntfy.start()
    phone.expect("] Resolved: Docker is down on h2", "It ended before this alert could be delivered")
    wait_for(lambda: len(other.messages("watch")) > beats, 60, "the heartbeat is back", every=1)
    wait_for(lambda: ("alert_undelivered", "resolved") in hooked(), 60, "delivery is no fault any more", every=1)
    assert not phone.unread() and not any(SECRET in host.log() for host in lab)


@case(hosts=1, patient=True, needs=(outside.programs,), seconds=400)
def bad_input_changes_nothing_and_rollbacks_and_crash_loops_are_sent(lab):
    host, = lab
    phone = Phone(host, "2m")
    url = phone.ntfy.url(SECRET)
    for name, address, options, why in (("phone", f"{url}/a/b", (), "HTTP 404"),
                                        ("phone", f"http://{phone.ntfy.address}:81/{SECRET}", (), "refused the connection"),
                                        ("phone", f"https://{phone.ntfy.address}:80/{SECRET}", (), "TLS handshake failed"),
                                        ("phone", url, ("--delay", "soon"), "'soon' is not a time"),
                                        ("phone", url, ("--format", "mail"), "'mail' is not one of"),
                                        (url, url, (), "a URL is not a receiver's name")):
        refused = add(host, name, address, *options, check=False)
        assert refused.returncode == 1 and why in refused.stderr and SECRET not in refused.stderr, refused
    refused = host.kith_docker("service", "create", "-d", "--secret", "kith-alert-phone.1", lab.image, check=False)
    assert "no service may mount it" in refused.stderr, refused

    title = '@a "b" \\n {c} ü'
    add(host, "chat", phone.ntfy.url("old"), "--no-test")
    add(host, "chat", f"{phone.ntfy.url('chat')}\nTitle: {title}", "--format", "slack")
    posted, = phone.ntfy.messages("chat")
    assert posted["title"] == title and "arrive here.\n\nSent by h1" in json.loads(posted["message"])["text"], posted

    create(host, "web", 1, options=("--update-failure-action", "rollback", "--update-monitor", "2s"))
    lab.wait_running("web", 1, 60)
    host.kith_docker("service", "update", "-d", "--entrypoint", f"/{SECRET}", "web")
    phone.expect("] The update of web failed and was rolled back")
    create(host, "loop", 1, "sh", "-c", "exit 3", options=("--restart-delay", "1s"))
    assert phone.expect("] loop keeps failing\n", "times in a row").count("loop keeps") == 1, "the text does not repeat the title"
    add(host, "phone", url, "--delay", "5s", "--no-test")
    create(host, "typo", 1, f"/{SECRET}")  # Docker's error quotes the command
    phone.expect("] typo", "details are hidden", "Still open: [loop keeps failing]")
    assert not phone.ntfy.messages("old")

    host.cli("alerts", "rm", "phone", "chat")
    assert not receivers(host) and not host.kith_docker("secret", "ls", "-q").strip()
    assert "there is no receiver phone" in host.cli("alerts", "rm", "phone", check=False).stderr


@case(hosts=3, agents=False, patient=True, needs=(outside.programs,), seconds=700)
def a_host_that_cannot_deliver_is_named_also_if_it_joins_later(lab):
    first, second, late = lab
    lab.start_agents([first, second], timeout=60)
    phone = Phone(first, "10s")
    assert phone.testers() == ["h1", "h2"]

    phone.ntfy.ignore(second)
    added = add(first, "phone", phone.ntfy.url(SECRET), "--delay", "10s", check=False)
    assert added.returncode == 1 and "Saved phone" in added.stdout, added
    assert "h2 cannot deliver to phone: the server did not answer in time" in added.stderr, added
    tested = first.cli("alerts", "test", check=False, timeout=90)
    assert tested.returncode == 1 and "delivered only from h1" in tested.stdout and "h2 could not deliver" in tested.stderr, tested
    phone.expect("] h2 cannot deliver to phone", "`kith alerts test --node h2 phone`", "Sent by h1")

    phone.ntfy.ignore(late)
    assert second.cli("alerts", "test", timeout=90) == "phone: delivered from h1 and h2\n"
    phone.expect("] Resolved: h2 cannot deliver")
    late.start_agent(timeout=60)
    wait_for(lambda: "degraded; h3 cannot deliver: the server did not answer" in first.cli("alerts", "ls"), 120, "ls names h3", every=1)
    doctor = first.cli("doctor", check=False, timeout=90)
    assert doctor.returncode == 1 and "h3 cannot deliver to phone" in doctor.stdout, doctor
    phone.expect("] h3 cannot deliver to phone")

    first.power_off()
    phone.expect("] h1 is down", "Sent by h2")


@case(hosts=1, patient=True, needs=(outside.programs,), seconds=400)
def gotify_discord_telegram_and_healthchecks_take_their_own_urls(lab):
    host, = lab
    services = Services(lab)
    at = f"http://{services.address}"
    discord = f"{at}/api/webhooks/123456789012345678"
    for address, options, why in ((f"{at}/message?token=not{SECRET}", (), "valid access token"),
                                  (f"{at}/login/message?token={SECRET}", (), "not that of a gotify server"),
                                  (f"{discord}/not{SECRET}", (), "Invalid Webhook Token"),
                                  (f"{discord}/{SECRET}", ("--format", "slack"), 'empty message". The URL suggests --format discord'),
                                  (f"{at}/bot1:{SECRET}/sendMessage", (), "chat_id is empty"),
                                  (f"{at}/ping/not{SECRET}", ("--heartbeat",), "knows no such check"),
                                  (f"{at}/{SECRET}", (), '"Cannot POST /*"')):
        refused = add(host, "wrong", address, *options, check=False)
        assert refused.returncode == 1 and why in refused.stderr and SECRET not in refused.stderr, refused
    assert not receivers(host)

    add(host, "gotify", f"\ufeff{at}/message\r\nX-Gotify-Key:\t{SECRET}\r\n")
    add(host, "discord", f"{discord}/{SECRET}")
    add(host, "telegram", f"{at}/bot1:{SECRET}/sendMessage?chat_id=7")
    add(host, "watch", f"{at}/ping/{SECRET}", "--heartbeat", "--every", "2s")
    create(host, "crash_loop", 1, "sh", "-c", "exit 3", options=("--restart-delay", "1s"))
    names = ("gotify", "discord", "telegram")
    wait_for(lambda: all(len(services.accepted(name)) == 2 for name in names), 120, "each has a test and an alert", every=1)
    assert [one["priority"] for one in services.accepted("gotify")] == [5, 8]
    gotify, discord, telegram = (services.accepted(name)[1] for name in names)
    assert gotify["title"].endswith("crash_loop keeps failing") and gotify["message"].startswith("crash_loop.1 "), gotify
    assert discord["waits"] and discord["allowed_mentions"] == {"parse": []} and discord["content"].startswith("```\ncrash_loop"), discord
    assert telegram["chat_id"] == "7" and telegram["text"].startswith("crash_loop keeps failing"), telegram

    (services.dir / "token").write_text("deleted")
    wait_for(lambda: receivers(host)["watch"]["answer"] == "OK (not found)", 60, "the deleted check is noticed", every=1)
    assert "Heartbeats cannot be delivered to watch: Healthchecks knows no such check" in host.cli("status", check=False).stdout


@case(hosts=3, agents=False, patient=True, needs=(outside.programs, versions.compose), seconds=700)
def the_drill_and_the_moves_of_a_protected_host_are_silent(lab):
    home = Homelab(lab)
    home.up("wiki", {"app": site(8001)})
    home.protect()
    phone = Phone(home.witness, "20s")
    home.run(home.primary, "kith drill")
    for target in ("h2", "h1", "h2"):
        lab.each(lambda host: host.cli("status", check=False))  # each host learns who runs the containers just before that changes
        home.run(home.witness, f"kith move --all --yes {target}")
        phone.expect_silence()


@case(hosts=3, agents=False, patient=True, needs=(outside.programs,), seconds=400)
def the_move_of_a_converted_project_is_silent(lab):
    home, _, witness = lab
    book = Notebook(lab)
    book.run(home, "kith protect --yes")
    phone = Phone(witness, "10s")
    book.run(home, "kith move --stack book h2")
    wait_for(lambda: any(one["code"] == "project_away" for one in witness.kith.get("/kith/v1/faults")), 90, "book is away", every=1)
    phone.expect_silence()


@case(hosts=3, agents=False, long=True, needs=(outside.programs,), seconds=900)
def with_the_defaults_a_drill_is_silent_and_a_failover_is_one_message(lab):
    home, standby, witness = lab
    book = Notebook(lab)
    phone = Phone(witness, "2m")
    book.run(home, f"kith protect --yes --address {book.address}")
    book.run(home, "kith drill")
    book.check_and_write(home, "drilled")
    book.wait_protected(home)
    home.power_off()
    book.check_and_write(standby, "failed-over")
    assert phone.expect("] h1 is down", "book failed over from h1 to h2", "book would not survive").count("failed over") == 1
    book.boot(home)
    phone.expect("] book runs on h2, away from its home h1", "h1 is back", "`kith move --stack book h1`")
    phone.expect_silence()
