"""The dashboard in Chromium. Screenshots of every page go to build/logs/dashboard; look at them after a change to the client."""

import json
import os
import re
import subprocess
import time
from pathlib import Path

import homelab
import outside
import versions
from app_versions import APP, push
from browser import DESKTOP, PHONE, Browser, chromium
from cases import case, containers, slots, wait_each_once, wait_known
from folders import mount_own_folder, own_folders
from host import REPO
from home_projects import take_port
from lab import image_tar, wait_for
from phone import Phone
from registry import Registry

SHOTS = Path(REPO) / "build" / "logs" / "dashboard"
SITE = "http://nas.lan:7118"
MARKUP = "<img src=x onerror=document.title=1><b>bold</b>"
REQUEST_LOG = (r'trap "exit 0" TERM; i=0; while :; do i=$((i+1)); '
               r'printf "\033[1;36mGET\033[0m /photos/$i \033[32m200\033[0m\n"; sleep 0.5; done')

# Texts that an ellipsis cuts, and numbers that a line break divides. Only the cluster's name may be cut.
UNREADABLE = """(() => {
    const all = [...document.querySelectorAll("main *")].filter(one => one.checkVisibility() && !one.closest(".log, .spec, code"));
    const cut = all.filter(one => getComputedStyle(one).overflowX != "visible" && one.innerText && one.scrollWidth > one.clientWidth + 1);
    const divided = all.flatMap(one => [...one.childNodes]).filter(node => node.nodeType == Node.TEXT_NODE).flatMap(node =>
        [...node.data.matchAll(/(?<!\\S)\\d[\\d.:%]*(?!\\S)/g)].filter(number => {
            const range = new Range();
            range.setStart(node, number.index);
            range.setEnd(node, number.index + number[0].length);
            return range.getClientRects().length > 1;
        }).map(number => number[0]));
    return [...cut.map(one => one.innerText), ...divided];
})()"""


def start(lab, **config):
    """The browser runs on the first host."""
    for host in lab:
        host.write_config(api={"socket": host.kith_socket, "names": ["nas.lan"]}, **config)
    lab.start_agents()
    return Browser(lab[0])


def log_in(browser, host):
    link = host.cli("ui", "--url", SITE).strip()
    browser.open(link)
    browser.wait_text("nav", "Apps")
    return link


def deploy(host, name, image, *options, command=()):
    stack = ("--label", f"com.docker.stack.namespace={name.partition('_')[0]}") if "_" in name else ()
    host.kith_docker("service", "create", "-d", "--name", name, *stack, *options, image, *command)


def shoot(browser, name):
    for size, scheme in ((PHONE, "light"), (PHONE, "dark"), (DESKTOP, "dark"), (DESKTOP, "light")):
        browser.emulate(size, scheme)
        wait_for(lambda: browser.js("document.documentElement.dataset.theme") == scheme, 10, f"the {scheme} theme")
        browser.screenshot(SHOTS / f"{name}-{'phone' if size == PHONE else 'desktop'}-{scheme}.png")
        assert browser.js("document.documentElement.scrollWidth <= innerWidth"), f"{name} is wider than {size[0]} pixels"
        assert not (unreadable := browser.js(UNREADABLE)), (name, size, unreadable)


def confirm(browser, verb):
    browser.click("dialog button", verb)
    wait_for(lambda: not browser.texts("dialog"), 30, f"the dialog of {verb} closes")


def open_service(browser, short_name):
    browser.click("nav a", "Apps")
    browser.click(".service a", short_name)


def open_host(browser, name):
    browser.click("nav a", "Hosts")
    browser.click("h2 a", name)
    browser.wait_text("h1", name)


def deploy_apps(lab):
    nas = lab["nas"]
    for image in ("photos/web:2.4", "photos/db:16", "home/hub:7.1", "home/broker:2.0", "node-metrics:1.8"):
        lab.each(lambda host: host.import_image(image_tar(), image))
    deploy(nas, "photos_web", "photos/web:2.4", "--replicas=3", "-p", "8080:80", "--update-monitor=1s", "--rollback-monitor=1s",
           command=("sh", "-c", REQUEST_LOG))
    deploy(nas, "photos_db", "photos/db:16", "--mount=src=photos_db,dst=/data", "--constraint=node.hostname!=pi",
           "--label=io.kith.volume-copies=2", "--label=io.kith.volume-interval=1s")
    deploy(nas, "home_hub", "home/hub:7.1", "--mount=src=home_config,dst=/data", "--constraint=node.hostname==pi", "-p", "8123:80")
    deploy(nas, "home_broker", "home/broker:2.0", "-p", "1883:1883")
    deploy(nas, "metrics", "node-metrics:1.8", "--mode=global")


def look_around(browser):
    browser.wait_text("h1", "All 5 services are up", 90)
    browser.wait_text(".verdict", "1 service would not survive the loss of a host")
    browser.wait_text(".card > header", "manual failover", 60)
    browser.wait_text(".protection code", "kith move")
    wait_for(lambda: [text.count("%") for text in browser.texts(".meters")] == [3, 3, 3], 30, "CPU, memory and disk of each host")
    browser.click("nav a", "Volumes")
    browser.wait_text(".copy", "primary")
    browser.wait_text(".copy", "s behind", 60)
    shoot(browser, "volumes")
    browser.click("nav a", "Hosts")
    browser.wait_text(".meters", "GiB")
    wait_for(lambda: browser.texts("main")[0].count("From nas: direct, not encrypted, ") == 2, 10, "the path to each other host")
    shoot(browser, "hosts")
    browser.click("nav a", "Apps")
    browser.wait_text(".meters", "%")
    browser.wait_text(".risk", "no automatic failover")
    shoot(browser, "overview")


def lose_a_host(lab, browser):
    open_host(browser, "pi")
    browser.wait_text(".fate", "stays down home_hub.1 waits for pi")
    forecast = dict(re.findall(r"moves photos_web\.(\d) starts on (\w+)", "\n".join(browser.texts(".fate"))))
    assert forecast and {int(slot) for slot in forecast} == {slot for slot, on in slots(lab, "photos_web").items() if on == ["pi"]}
    shoot(browser, "what-if")

    browser.click("nav a", "Apps")
    lab["pi"].power_off()
    browser.wait_text("h1", "1 of 5 services is down")
    browser.wait_text(".verdict", "2 of 3 hosts up")
    browser.wait_text(".note", "pi is down. As a result, home_hub is down.")
    wait_each_once(lab, "photos_web", 3, 30, lab.others("pi"))
    placed = slots(lab, "photos_web", lab.others("pi"))
    assert all(placed[int(slot)] == [host] for slot, host in forecast.items()), (forecast, placed)
    browser.wait_text(".service", "nas, nuc 3/3")
    browser.wait_text(".verdict", "5 services: 1 down, 4 up")
    assert re.match(r"down hub .* home_hub.1 waits for .*pi", browser.texts(".service")[0]), browser.texts(".service")
    shoot(browser, "host-down")
    browser.click("nav a", "Events")
    browser.wait_text(".events .bad", "pi is down or unreachable")
    shoot(browser, "events")
    browser.click("nav a", "History")
    browser.wait_text(".incident .bad", "home_hub is still down.", 60)
    assert browser.texts(".incident .badge") == ["ongoing"]
    shoot(browser, "history")


def read_logs(browser):
    open_service(browser, "web")
    browser.click("nav a", "Logs")
    for host in ("nas", "nuc"):
        browser.wait_text(".log", f"@{host} GET /photos/")
    newest = max(map(int, re.findall(r"/photos/(\d+)", browser.texts(".log")[0])))
    browser.wait_text(".log", f"/photos/{newest + 2} ")
    assert set(browser.texts(".log .green")) == {"200"}
    assert browser.js("getComputedStyle(document.querySelector('.log .green')).color != getComputedStyle(document.body).color")
    shoot(browser, "logs")


def act(lab, browser):
    alive = lab.others("pi")
    browser.click("nav a", "Tasks")
    browser.js("document.querySelector('main').focus()")
    browser.tab_to("Scale")
    browser.press("Enter")
    browser.wait_text("dialog", "Replicas")
    shoot(browser, "scale")
    browser.press("2", "Enter")
    wait_each_once(lab, "photos_web", 2, 30, alive)
    browser.wait_text(".facts", "2 of 2")

    browser.click("button", "Roll back")
    browser.wait_text("dialog", "replicas: 3")
    confirm(browser, "Roll back")
    wait_each_once(lab, "photos_web", 3, 30, alive)
    browser.wait_text(".title", "up")

    before = set(containers(lab, "photos_web", alive))
    browser.click("button", "Restart")
    confirm(browser, "Restart")
    browser.wait_text(".rollout", "of 3 replaced")
    shoot(browser, "rollout")
    browser.wait_text(".facts", "update completed", 90)
    assert not before & set(containers(lab, "photos_web", alive))

    open_service(browser, "db")
    target = "nuc" if slots(lab, "photos_db", alive)[1] == ["nas"] else "nas"
    browser.click("button", "Move photos_db.1")
    confirm(browser, "Move")
    browser.wait_text(".note", f"photos_db.1 has moved to {target}", 90)
    assert slots(lab, "photos_db", alive) == {1: [target]}

    open_host(browser, "nuc")
    browser.click("button", "Drain")
    confirm(browser, "Drain")
    browser.wait_text(".title", "drained")
    wait_each_once(lab, "photos_web", 3, 60, [lab["nas"]])
    wait_for(lambda: not lab["nuc"].engine.running("photos_web"), 30, "nuc runs no replica")


@case(agents=False, names=("nas", "nuc", "pi"), seconds=600, needs=(chromium,))
def a_user_watches_a_host_die_reads_logs_scales_and_drains(lab):
    browser = start(lab)
    log_in(browser, lab["nas"])
    browser.wait_text("h1", "No services yet")
    deploy_apps(lab)
    look_around(browser)
    wait_known(lab, "photos_web")
    lose_a_host(lab, browser)
    read_logs(browser)
    act(lab, browser)
    assert not browser.errors, browser.errors
    assert all(url.startswith(SITE + "/") for url in browser.requests), browser.requests


@case(agents=False, names=("nas", "nuc"), seconds=300, needs=(chromium,), patient=True)
def a_project_without_data_shows_whether_it_survives(lab):
    browser = start(lab)
    nas = lab["nas"]
    deploy(nas, "site_web", lab.image, "--no-resolve-image", "--replicas=3")
    deploy(nas, "tv_tuner", lab.image, "--no-resolve-image", "--constraint=node.hostname==nuc")
    deploy(nas, "shop_db", lab.image, "--no-resolve-image", "--mount=src=rows,dst=/data")
    log_in(browser, nas)
    for header in ("site survives a host's loss", "tv would not survive a host's loss", "shop not protected"):
        browser.wait_text(".card > header", header, 90)
    shoot(browser, "stateless")


def write_project(host, folder, services):
    host.path(folder).mkdir(parents=True, exist_ok=True)
    host.path(f"{folder}/compose.yaml").write_text(json.dumps({"services": services}))
    for service in services.values():
        for worker in host.lab.others("pi"):
            worker.import_image(image_tar(), service["image"])
    return f"{folder}/compose.yaml"


def protect_blog(lab, browser):
    nas, root, address = lab["nas"], own_folders(lab), f"{lab.subnet}.50"
    home = write_project(nas, f"{root}/home", {
        "hub": {"image": "home/hub:7.1", "command": ["/lab/web"], "ports": ["8123:80"], "volumes": ["./config:/config"]},
        "broker": {"image": "home/broker:2.0", "volumes": ["./config:/config"]}})
    blog = write_project(nas, f"{root}/blog", {
        "web": {"image": "blog/web:6.1", "command": ["/lab/web"], "ports": ["80:80"], "restart": "always"},
        "db": {"image": "blog/db:10.11", "volumes": ["./db:/data"], "restart": "always"},
        "redis": {"image": "blog/redis:7", "volumes": ["/data"], "restart": "always"}})
    nas.path(f"{root}/blog/db").mkdir()
    nas.path(f"{root}/blog/db/rows").write_bytes(os.urandom(24 << 20))
    as_user = dict(env=os.environ | {"KITH_SOCKET": nas.kith_socket}, stdout=subprocess.DEVNULL)
    assert nas.spawn(nas.binary, "deploy", "-f", home, **as_user).wait(120) == 0
    protect = nas.spawn(nas.binary, "protect", "--yes", "--address", address, "-f", blog, **as_user)
    wait_for(lambda: re.search(r"Copied [\d.]+ of 24 MiB", browser.texts("main")[0]), 120, "the first copy advances", every=0.5)
    shoot(browser, "project-copying")
    assert protect.wait(180) == 0
    browser.wait_text(".verdict.good", "1 project protected")
    browser.wait_text(".protection", "Primary nas Standby nuc Lag synchronous Last drill never", 90)
    links = browser.js("[...document.querySelectorAll('.address a')].map(link => link.href)")
    assert links == [f"http://{address}/", f"http://{nas.address}:8123/"], links


def drill_blog(lab, browser):
    before = set(containers(lab, "blog_db"))
    browser.click("button", "Run drill of blog")
    browser.wait_text("dialog", "from nas to nuc")
    shoot(browser, "project-confirm")
    confirm(browser, "Run drill")
    browser.wait_text(".steps [aria-current]", "nuc")
    shoot(browser, "project-drill")
    browser.wait_text(".protection", "passed just now", 180)
    assert slots(lab, "blog_db") == {1: ["nas"]} and not before & set(containers(lab, "blog_db"))
    browser.wait_text(".verdict.good", "1 project protected", 60)
    shoot(browser, "project")


@case(agents=False, names=("pi", "nas", "nuc"), seconds=700, needs=(chromium,))
def a_project_is_protected_drilled_and_loses_its_host(lab):
    """Seen from the witness, which has to ask the primary for progress and lag."""
    pi, nas, _ = lab
    pi.write_config(api={"socket": pi.kith_socket, "names": ["nas.lan"]}, engine={"docker": "none"})
    nas.write_config(volumes={"bandwidth_mbit": 10})
    lab.start_agents(ready=False)
    wait_for(lambda: all(len(host.ready_nodes()) == 3 and len(host.workers()) == 2 for host in lab), 60, "one cluster")
    browser = Browser(pi)
    log_in(browser, pi)
    protect_blog(lab, browser)
    drill_blog(lab, browser)

    nas.power_off()
    browser.wait_text(".note", "nas is down")
    shoot(browser, "project-failing-over")
    browser.wait_text(".protection", "Primary nuc", 90)
    browser.wait_text(".note", "nas is down. As a result, home_broker and home_hub are down. blog is at risk.", 60)
    wait_for(lambda: len(browser.texts(".service .good")) == 3, 60, "blog is up")
    browser.wait_text(".card > header", "at risk")
    shoot(browser, "project-host-down")
    wait_for(lambda: len(browser.texts(".note, .protection p")) == 1, 30, "one message")
    browser.click("summary", "Details")
    browser.wait_text("details", "home_hub")
    shoot(browser, "project-details")
    pi.kith_docker("service", "rm", "home_hub", "home_broker")
    browser.wait_text(".verdict.warn", "All 3 services are up, but nas is down")
    assert not browser.texts(".card > header .good, .protection button:enabled")
    shoot(browser, "project-failed-over")

    browser.click("nav a", "Volumes")
    wait_for(lambda: browser.texts(".volume b")[:2] == ["./db", "redis:/data"], 30, "the volumes' names")
    assert {text.split()[0] for text in browser.texts(".copy") if "nas" in text.split()} == {"unreachable"}
    shoot(browser, "project-volumes")
    assert not browser.errors, browser.errors
    one_fault_until_it_is_back(lab, nas)


def one_fault_until_it_is_back(lab, lost):
    seen = {}

    def faults():
        found = [fault for host in lab.others(lost.name) for fault in host.kith.get("/kith/v1/faults")]
        seen.update({(fault["key"], fault["code"]): fault["title"] for fault in found})
        return [(fault["key"], fault["code"], fault["projects"]) for fault in found]

    assert faults() == 2 * [(f"host/{lost.name}", "host_down", ["blog"])], seen
    lost.power_on()
    mount_own_folder(lost)
    lost.start_agent()
    wait_for(lambda: faults() == 2 * [("project_away/blog", "project_away", ["blog"])], 180, "the host's fault has ended", every=0.2)
    assert {key for key, _ in seen} == {f"host/{lost.name}", "project_away/blog"}, seen


def metric(host, series):
    return float(re.search(rf"^{re.escape(series)} (\S+)$", host.kith.raw("GET", "/metrics")[1].decode(), re.MULTILINE)[1])


def list_snapshots(host, browser, first):
    """Takes another while the page is open, and returns that."""
    browser.click("nav a", "Snapshots")
    browser.wait_text(".stored", first["id"], 60)
    host.cli("snapshot", "create", "blog", timeout=180)
    second = json.loads(host.cli("snapshot", "ls", "blog", "--format", "json", timeout=60))[-1]
    browser.wait_text(".stored", second["id"], 45)
    card = browser.texts(".card")[0]
    assert re.match(rf"blog 2 snapshots complete .* {second['id']} .* taken by hand complete .* {first['id']} ", card), card
    shoot(browser, "snapshots")
    browser.click("nav a", "Apps")
    return second


@case(agents=False, names=("nas",), seconds=500, images=("restic",), needs=(chromium, outside.programs), patient=True)
def snapshots_and_runs_show_and_their_failures_are_faults(lab):
    nas, browser, server = lab["nas"], start(lab), outside.RestServer(lab)
    log_in(browser, nas)
    deploy(nas, "blog_db", lab.image, "--mount=src=blog_db,dst=/data")
    deploy(nas, "blog_dump", lab.image, "--mount=src=blog_db,dst=/data", "--label=io.kith.schedule=0 3 29 2 *",
           command=("sh", "-c", "mkdir /data/once"))
    browser.wait_text(".verdict.good", "1 service is up", 90)
    assert [text.split(" Run ")[0] for text in browser.texts(".safeguard")] == ["Alerts not set up", "Snapshots not set up"]
    assert nas.cli("status").count("not set up") == 2 and re.search(r"ok +curl", nas.cli("doctor"))
    shoot(browser, "unattended-off")
    browser.click("nav a", "Snapshots")
    browser.wait_text(".empty", "kith snapshot setup")
    browser.click("nav a", "Apps")

    nas.cli("snapshot", "setup", "--env-file", server.env_file(), "--at", "0 3 29 2 *", timeout=120)
    nas.cli("snapshot", "create", timeout=180)
    nas.cli("schedule", "run", "blog_dump", timeout=90)
    (good,) = json.loads(nas.cli("snapshot", "ls", "blog", "--format", "json", timeout=60))
    browser.wait_text(".snapshot", good["id"])
    browser.wait_text(".runs", "Last run succeeded just now · next in", 60)
    assert re.search(rf"blog +\d+ \w+ ago +{good['id']} +in ", nas.cli("status"))
    (blog,) = nas.kith.get("/kith/v1/projects")
    assert blog["snapshot"]["id"] == good["id"] and blog["schedules"][0]["last"]["outcome"] == "succeeded", blog
    for series in ('kith_snapshot_last_success_time_seconds{project="blog"}',
                   'kith_schedule_last_success_time_seconds{service="blog_dump"}'):
        assert metric(nas, "kith_start_time_seconds") <= metric(nas, series) <= metric(nas, "kith_time_seconds")
    assert nas.kith.get("/kith/v1/faults") == []
    shoot(browser, "unattended")
    good = list_snapshots(nas, browser, good)

    nas.cli("schedule", "run", "blog_dump", timeout=90, check=False)
    browser.wait_text(".verdict.warn", "but a scheduled run failed", 60)
    (server.folder() / "config").unlink()
    assert nas.cli("snapshot", "create", "blog", timeout=180, check=False).returncode == 1
    browser.wait_text(".snapshot", f"{good['id']} · the last attempt failed")
    faults = json.loads(nas.cli("status", "--format", "json"))["faults"]
    assert [fault["key"] for fault in faults] == ["snapshot_failed/blog", "run_failed/blog_dump"], faults
    doctor = nas.cli("doctor", check=False)
    assert (doctor.returncode, doctor.stdout.count("FAULT"), nas.cli("status").count("WARNING")) == (1, 2, 2), doctor
    assert metric(nas, 'kith_unattended_problem{code="run_failed",subject="blog_dump"}') == 1
    browser.click("summary", "Details")
    shoot(browser, "unattended-failed")
    assert not browser.errors, browser.errors


def shows_as_text(browser, selector):
    browser.wait_text(selector, MARKUP + "\\u001b[2J")
    assert not browser.texts("main img, main b b") and "\x1b" not in browser.js("document.body.textContent")


def hostile_text_stays_text(host, browser):
    text = MARKUP + "\x1b[2J"
    host.kith_docker("node", "update", "--label-add", f"note={text}", host.name)
    deploy(host, "loud", host.lab.image, "--label", f"com.docker.stack.namespace={text}",
           command=("sh", "-c", 'echo "$0"; echo "$0" >&2; exec /lab/term', text))
    deploy(host, "broken", host.lab.image, "--restart-condition=none", "--user", text)
    shows_as_text(browser, "h2")
    shows_as_text(browser, ".note")
    shoot(browser, "markup")
    open_service(browser, "loud")
    browser.click("nav a", "Logs")
    shows_as_text(browser, ".log .stderr")
    browser.click("nav a", "Spec")
    shows_as_text(browser, ".spec")
    open_host(browser, host.name)
    shows_as_text(browser, ".facts")
    browser.click("nav a", "Events")
    shows_as_text(browser, ".events")


def another_port_cannot_act(host, browser):
    """Not even with the token, which its page cannot read."""
    token = browser.js("localStorage.getItem('kith-login')")
    host.spawn("busybox", "httpd", "-f", "-p", "127.0.0.1:8080", "-h", str(Path(REPO) / "config"))
    wait_for(lambda: browser.open("http://nas.lan:8080/") or browser.js("location.port") == "8080", 30, "the other page")
    assert browser.js("localStorage.length + document.cookie.length") == 0
    version = host.kith.get("/services/loud")["Version"]["Index"]
    for mode in ("cors", "no-cors"):
        options = json.dumps({"method": "POST", "mode": mode, "headers": {"X-Kith-Login": token}})
        url = f"{SITE}/ui/api/services/loud/scale?replicas=0&version={version}"
        assert browser.js(f"fetch('{url}', {options}).then(answer => answer.ok, () => false)") is False
    assert host.kith.get("/services/loud")["Version"]["Index"] == version


@case(agents=False, names=("nas",), seconds=300, needs=(chromium,))
def logins_end_text_stays_text_and_a_lost_agent_shows(lab):
    nas = lab["nas"]
    browser = start(lab)
    browser.open(SITE)
    browser.wait_text("pre", f"kith ui --url {SITE}")
    shoot(browser, "login")
    assert nas.cli("ui").startswith("http://127.0.0.1:7118/#login=")
    assert "'soon' is not a time" in nas.cli("ui", "--expires", "soon", check=False).stderr
    link = log_in(browser, nas)
    assert "login" not in browser.js("location.href")
    hostile_text_stays_text(nas, browser)
    another_port_cannot_act(nas, browser)

    browser.open(SITE)
    browser.wait_text("h1", "1 of 2 services is down")
    nas.stop_agent()
    browser.wait_text(".offline", "Cannot reach the agent on nas")
    browser.wait_text("h1", "Status unknown")
    shoot(browser, "unreachable")
    nas.start_agent()
    browser.wait_text("h1", "1 of 2 services is down")

    (login,) = json.loads(nas.cli("ui", "ls", "--format", "json"))
    nas.cli("ui", "revoke", login["id"])
    browser.wait_text("h1", "Log in to kith")
    browser.open(link)
    browser.wait_text(".note", "this link has been used")
    log_in(browser, nas)
    browser.click("button", "Log out")
    wait_for(lambda: nas.cli("ui", "ls", "--format", "json").strip() == "[]", 10, "the login is revoked")
    assert not browser.errors, browser.errors


SECRET = "an-environment-value"


def run_owners_projects(home):
    for tag in ("photos/server:2.4", "photos/db:16", "wiki/app:1.42", "films/player:10.9", "videos/app:3.1", "node-metrics:1.8"):
        home.release(tag, 1)
    router = "traefik.http.routers.photos"
    private = {"environment": {"PASSWORD": SECRET}, "logging": {"driver": "json-file", "options": {"env": "PASSWORD"}}}
    home.up("photos", {
        "server": homelab.site(8001, image="photos/server:2.4", healthcheck={"test": ["CMD", "true"], "interval": "5s"},
                               labels={f"{router}.rule": "Host(`photos.home.lan`)", f"{router}.tls": "true", "password": SECRET}),
        "db": homelab.service(f"printf '{MARKUP}\\033[2J\\n'", image="photos/db:16", volumes=["db:/data"], **private),
    }, volumes={"db": {}})
    home.up("wiki", {"app": homelab.site(8002, image="wiki/app:1.42", labels={"caddy": f"javascript:alert(1) {MARKUP}"})})
    home.up("films", {"player": homelab.site(8003, image="films/player:10.9")})
    home.up("metrics", {"exporter": homelab.service(image="node-metrics:1.8", volumes=["/:/host:ro"])})
    home.compose("films", "stop")


def shoot_for_owner(browser, name):
    shoot(browser, f"protected-{name}")
    page = browser.js("document.title + document.body.textContent")
    assert not re.search(rf"_containers|\bslots?\b|voter|As above|definitions|{SECRET}", page), page


def see_projects_at_home(home, browser):
    browser.wait_text(".verdict.good", "3 projects are up", 120)
    browser.wait_text(".verdict", "4 projects: 3 up, 1 stopped · 2 projects protected · 1 project not protected", 120)
    for text in ("db photos/db:16 running server photos/server:2.4 healthy", "player films/player:10.9 stopped",
                 "synchronous protected", "not protected exporter node-metrics:1.8 running", "--exclude /"):
        browser.wait_text(".member", text, 60)
    browser.wait_text(".protection", "At home on nas Standby nuc")
    links = browser.js("[...document.querySelectorAll('a:not([href^=\"#/\"])')].map(link => link.href)")
    assert links == ["https://photos.home.lan/", f"http://{home.floating}:8001/", f"http://{home.floating}:8002/"], links
    assert not browser.texts(".service, .note")
    shoot_for_owner(browser, "healthy")

    browser.click(".containers a", "db")
    shows_as_text(browser, ".log")
    shoot_for_owner(browser, "project")
    browser.click("nav a", "Volumes")
    wait_for(lambda: browser.texts("h2")[:3] == ["films", "photos", "wiki"], 60, "the data by project")
    browser.wait_text(".volume", "/wiki Used by wiki primary nas")
    browser.wait_text(".volume", "db Used by photos-db-1 primary nas")
    shoot_for_owner(browser, "volumes")
    open_host(browser, "nas")
    browser.wait_text(".note", "metrics would stay down. 3 projects would move.")
    shoot_for_owner(browser, "what-if")
    wait_for(lambda: any(re.search(r"^db\s+photos\s+\d+% CPU\s+[\d.]+\s\w+B$", text) for text in browser.texts(".consumer")), 30,
             "what a project's database uses")
    browser.click("nav a", "Events")
    browser.wait_text(".events", "nas's projects")
    shoot_for_owner(browser, "events")
    browser.click("nav a", "Apps")


def no_answer_has_the_secret(browser):
    """Of a log, the beginning."""
    read = """fetch(%s, {headers: {"X-Kith-Login": localStorage.getItem("kith-login")}}).then(async answer => {
        const reader = answer.body.getReader();
        let text = "";
        for (let chunk; !text.includes("bold") && (chunk = (await reader.read()).value);) text += new TextDecoder().decode(chunk);
        await reader.cancel();
        return text;
    })"""
    asked = {url for url in browser.requests if "/ui/api/" in url and "/login" not in url}
    answers = {url: browser.js(read % json.dumps(url)) for url in asked | {f"{SITE}/ui/api/services/host-nas_containers"}}
    assert any("onerror" in text for url, text in answers.items() if "/logs" in url), answers
    assert not [url for url, text in answers.items() if SECRET in text]


def drill_the_host(browser):
    browser.click("button", "Run drill of the projects of nas")
    browser.wait_text("dialog", "from nas to nuc")
    confirm(browser, "Run drill")
    browser.wait_text("h1", "The projects of nas are in a drill", 60)
    shoot_for_owner(browser, "drill")
    browser.wait_text(".protection", "passed just now", 300)
    browser.wait_text(".verdict.good", "2 projects protected", 120)


def fail_over_and_move_home(home, browser):
    home.cut_power(home.primary)
    browser.wait_text("h1", "1 of 4 projects is down", 180)
    browser.wait_text(".verdict", "4 projects: 1 down, 2 up, 1 stopped", 180)
    browser.wait_text(".note", "Its projects run on nuc, and no commit was lost")  # uncounted, because one is stopped
    browser.wait_text(".note", "metrics is down, because it is not protected")
    browser.wait_text(".note", "after nas is back")
    browser.wait_text(".member", "server photos/server:2.4 healthy", 60)
    first = browser.texts(".member")[0]
    assert re.match(r"down metrics .* It is not protected, so it waits for nas\. .* mounts /", first), first
    shoot_for_owner(browser, "failed-over")
    assert len(browser.texts(".note")) == 1, browser.texts(".note")
    home.boot(home.primary)
    browser.wait_text(".note", "They return in", 240)
    shoot_for_owner(browser, "away")
    browser.click("button", "Move the projects of nas")
    browser.wait_text("dialog", "starts them on nas with all of their writes")
    shoot_for_owner(browser, "move")
    confirm(browser, "Move")
    browser.wait_text(".protection", "At home on nas Standby nuc", 180)
    browser.wait_text(".verdict", "2 projects protected", 180)
    browser.click("nav a", "History")
    wait_for(lambda: any(re.match(r"photos was down for .* s, and then ran on nuc\. It lost no commit\.", text)
                         for text in browser.texts(".incident li")), 60, "the failover is in the history")
    shoot_for_owner(browser, "history")
    browser.click("nav a", "Apps")
    assert "photos-db-1" in homelab.running(home.primary) - homelab.running(home.standby)


def leave_a_project_in_its_first_copy(home, browser):
    home.write("videos/data/film", "")
    home.file(home.primary, "videos/data/film").write_bytes(os.urandom(150 << 20))
    home.up("videos", {"app": homelab.site(8004, image="videos/app:3.1")})
    backlog = re.compile(r"videos .* first copy .* MB remain to be copied, which take about")
    wait_for(lambda: any(map(backlog.search, browser.texts(".member"))), 180, "the bytes and the time that are left", every=0.5)
    browser.wait_text(".member", "synchronous protected", 60)
    shoot_for_owner(browser, "syncing")
    home.cut_power(home.primary)
    browser.wait_text(".member", "down videos left on nas", 180)
    browser.wait_text("h1", "2 of 5 projects are down", 120)
    assert [text.split()[1] for text in browser.texts(".member")] == ["videos", "metrics", "films", "photos", "wiki"]
    shoot_for_owner(browser, "left")


@case(agents=False, names=("nas", "nuc", "pi"), seconds=1200, needs=(chromium, versions.compose), patient=True)
def an_owner_sees_a_protected_host_through_a_drill_a_failover_and_a_move(lab):
    """Seen from the witness, which has to ask the others for containers, logs and lag. No step depends on how soon a loss is noticed."""
    nas, _, pi = lab
    nas.write_config(volumes={"bandwidth_mbit": 8})
    home = homelab.Homelab(lab)
    pi.stop_agent()
    pi.start_agent(api={"socket": pi.kith_socket, "names": ["nas.lan"]}, engine={"docker": "none"}, timeout=60)
    run_owners_projects(home)
    home.protect()
    browser = Browser(pi)
    log_in(browser, pi)
    see_projects_at_home(home, browser)
    no_answer_has_the_secret(browser)
    drill_the_host(browser)
    fail_over_and_move_home(home, browser)
    leave_a_project_in_its_first_copy(home, browser)
    assert not browser.errors, browser.errors
    browser.close()


def watch_homelab(lab):
    """The browser runs on the standby."""
    home = homelab.Homelab(lab)
    home.standby.stop_agent()
    home.standby.start_agent(api={"socket": home.standby.kith_socket, "names": ["nas.lan"]}, timeout=60)
    browser = Browser(home.standby)
    log_in(browser, home.standby)
    return home, browser


def wait_states(home, browser, **states):
    """On the page and in `kith status`. Returns the page's order."""
    def agree():
        shown = {name: state for state, name in (text.split()[:2] for text in browser.texts(".member"))}
        status = home.standby.cli("status", check=False).stdout
        assert shown == states and all(re.search(rf"^ +{name} +{state} ", status, re.M) for name, state in states.items()), (shown, status)
        return list(shown)

    return wait_for(agree, 120, f"the projects are {states}", every=1)


def until_broken(then, **keys):
    wait = "echo 'the last words'; trap 'exit 0' TERM; until [ -e /data/broken ]; do sleep 0.3; done"
    limits = {"mem_limit": "24m", "memswap_limit": "24m"}
    return homelab.service(volumes=["./data:/data"], command=["sh", "-c", f"{wait}; {then}"], **limits | {"restart": "no"} | keys)


def run_fragile_projects(home):
    home.release("registry.home.lan/collaboration/wiki-server:2027.01.10-bookworm", 1)
    home.up("blog", {"app": homelab.service(), "job": homelab.service(command=["true"], restart="no"),
                     "cron": homelab.service(command=["sh", "-c", "trap 'exit 1' TERM; while :; do sleep 0.3; done"])})
    home.up("mail", {"app": until_broken("exit 1")})
    home.up("notes", {"app": until_broken("rm /data/broken; exec tail /dev/zero", restart="always")})
    home.up("shop", {"app": until_broken("sleep 13; exit 3", restart="always")})
    home.up("wiki", {"app": homelab.service(image="registry.home.lan/collaboration/wiki-server:2027.01.10-bookworm"),
                     "db": until_broken("exec tail /dev/zero")})
    home.up("zabbix", {"app": until_broken("exit 2") | {"volumes": ["./data:/data", "/:/host:ro"]}})
    home.protect()


def see_points_and_copies(home, browser):
    browser.click("nav a", "Snapshots")
    wait_for(lambda: any(re.match(r"wiki \d+ points?, .*\d\d:\d\d on nuc", text) for text in browser.texts(".points")), 120, "points")
    shoot(browser, "points")
    browser.click("nav a", "Apps")
    browser.click(".member a", "wiki")

    def has_facts():
        word = "synchronous" if home.projects(home.primary)["wiki"]["sync"]["synchronous"] else "asynchronous"
        assert re.search(rf"Copies {word} .*Restore points \d+ point", browser.texts(".facts")[0]), browser.texts(".facts")
        return True

    wait_for(has_facts, 60, "the project's page has its copies and points", every=1)


def see_failures(home, browser, phone):
    browser.click("nav a", "Apps")
    for name in ("mail", "notes", "shop", "wiki", "zabbix"):
        home.write(f"{name}/data/broken", "")
    browser.wait_text(".member", "shop-app-1 keeps crashing with status 3", 120)
    order = wait_states(home, browser, blog="up", mail="down", notes="degraded", shop="degraded", wiki="degraded", zabbix="down")
    assert order == ["mail", "zabbix", "notes", "shop", "wiki", "blog"], order
    browser.wait_text(".verdict.bad", "2 of 6 projects are down")
    for words in ("mail is down, because container mail-app-1 has exited with status 1",
                  "notes is degraded, because container notes-app-1 was killed for lack of memory",
                  "shop is degraded, because container shop-app-1 keeps",
                  "wiki is degraded, because container wiki-db-1 was killed for lack of memory"):
        wait_for(lambda: words in "".join(phone.unread()), 120, f"an alert says {words!r}", every=1)
    assert "blog" not in "".join(phone.unread())


def see_the_failing_log(browser):
    browser.click(".member a", "wiki")
    browser.wait_text("h2", "Logs of wiki-db-1")
    browser.wait_text(".log", "the last words")
    shoot(browser, "failing-project")
    browser.click("nav a", "Apps")


def failures_end_with_a_repair(home, browser):
    for name in ("shop", "wiki", "zabbix"):
        home.file(home.primary, f"{name}/data/broken").unlink()
    home.run(home.primary, "docker restart shop-app-1 notes-app-1 zabbix-app-1")
    wait_states(home, browser, blog="up", mail="down", notes="up", shop="up", wiki="degraded", zabbix="up")
    for host in (home.standby, home.primary, home.standby, home.primary):  # the second time, each has old containers
        home.run(home.primary, f"kith move --all --yes {host.name}")
        home.wait_protected(host)
        wait_states(home, browser, blog="up", mail="down", notes="up", shop="up", wiki="degraded", zabbix="up")
    home.compose("wiki", "stop")
    home.run(home.primary, "rm mail/data/broken; docker start mail-app-1")
    wait_states(home, browser, blog="up", mail="up", notes="up", shop="up", wiki="stopped", zabbix="up")
    assert "container_failing" not in [fault["code"] for fault in home.standby.kith.get("/kith/v1/faults")]


@case(agents=False, names=("nas", "nuc"), seconds=900, needs=(chromium, versions.compose, outside.programs), patient=True)
def a_container_that_fails_shows_alike_on_the_page_in_status_and_in_an_alert(lab):
    home, browser = watch_homelab(lab)
    run_fragile_projects(home)
    phone = Phone(home.primary, "10s")
    home.compose("blog", "stop cron")
    browser.wait_text(".member", "cron lab:1 stopped")
    wait_states(home, browser, **dict.fromkeys(("blog", "mail", "notes", "shop", "wiki", "zabbix"), "up"))
    see_points_and_copies(home, browser)
    see_failures(home, browser, phone)
    shoot(browser, "failing")
    see_the_failing_log(browser)
    failures_end_with_a_repair(home, browser)
    assert not browser.errors, browser.errors


def reload_during_a_move_that_fails(home, browser):
    home.file(home.primary, "fixed/data/film").write_bytes(os.urandom(60 << 20))
    browser.wait_text(".member", "remain to be copied", 60)
    browser.click("button", "Move the projects of nas")
    confirm(browser, "Move")
    browser.reload()
    browser.wait_text(".protection", "Under way")
    home.run(home.primary, "kith operation cancel -p nas")
    browser.wait_text(".protection [role=alert]", "it was cancelled", 120)
    shoot(browser, "move-failed")
    # The handover may have been under way already.
    wait_for(lambda: home.run(home.primary, "kith move --all --yes nas"), 240, "the projects are at home", every=2)
    home.wait_protected(home.primary, timeout=240)


def move_without_the_project_that_cannot_follow(home, browser):
    program = take_port(home.standby, 8001)
    wait_for(lambda: home.projects(home.primary)["fixed"]["fate"] == "unfit", 120, "the standby has noticed its taken port", every=1)
    browser.click("button", "Move the projects of nas")
    browser.wait_text("dialog", "fixed stays on nas and does not run, because nuc could not run it")
    shoot(browser, "move-leaves")
    confirm(browser, "Move the others")
    wait_states(home, browser, fixed="down", wiki="up")
    assert homelab.running(home.standby) == {"wiki-app-1"} and not browser.texts(".protection [role=alert]")
    program.kill()


def drain_the_primary(home, browser):
    home.run(home.primary, "kith move --all --yes nas")
    home.wait_protected(home.primary, "fixed", "wiki")
    open_host(browser, "nas")
    browser.click("button", "Drain")
    browser.wait_text("dialog", "The projects of nas (fixed, wiki) move to nuc with all of their writes. They restart.")
    shoot(browser, "drain")
    confirm(browser, "Drain")
    browser.click("nav a", "Apps")
    seen = set()

    def has_moved():
        seen.update(browser.texts("h1"), browser.texts(".verdict.bad, .note.bad"))
        return "Both projects are up on nuc, but 2 projects are at risk" in seen  # their standby is drained

    wait_for(has_moved, 120, "the projects run on nuc", every=0.2)
    assert "2 of 2 projects are moving" in seen and not any("down" in text or "not run" in text for text in seen), seen


def read_times_in_one_zone(home, browser):
    """Kathmandu is 5:45 ahead of UTC."""
    browser.call("Emulation.setTimezoneOverride", timezoneId="Asia/Kathmandu")
    browser.reload()
    began = time.time()
    home.cut_power(home.primary)
    browser.wait_text(".note", "nas went down at", 180)
    minutes = {time.strftime("%H:%M", time.gmtime(at + 345 * 60)) for at in range(int(began) - 60, int(time.time()) + 1)}
    page = browser.texts("main")[0]
    assert re.search(r"nas went down at [^.]*?(\d\d:\d\d)", page)[1] in minutes and "UTC" not in page, (minutes, page)
    assert re.search(r"\d\d:\d\d", browser.texts(".events time")[0])[0] in minutes


def filter_the_history(browser):
    browser.click("nav a", "History")
    browser.wait_text(".incident", "wiki")
    browser.click("input", "Filter incidents")
    browser.press(*"wiki ")
    for _ in ("typed", "reloaded"):
        browser.wait_text(".incident", "wiki")
        assert browser.js("document.querySelector('input').value") == "wiki "
        assert all("wiki" in text for text in browser.texts(".incident"))
        browser.reload()


@case(agents=False, names=("nas", "nuc"), seconds=900, needs=(chromium, versions.compose), patient=True)
def moves_and_a_drain_of_a_protected_host_say_what_happens_also_after_a_reload(lab):
    lab["nas"].write_config(volumes={"bandwidth_mbit": 8})
    home, browser = watch_homelab(lab)
    home.up("fixed", {"app": homelab.site(8001)})
    slow_stop = ["sh", "-c", "trap 'sleep 6; exit 0' TERM; while :; do sleep 0.3; done"]
    home.up("wiki", {"app": homelab.site(8002, command=slow_stop)})
    home.protect()
    reload_during_a_move_that_fails(home, browser)
    move_without_the_project_that_cannot_follow(home, browser)
    drain_the_primary(home, browser)
    read_times_in_one_zone(home, browser)
    filter_the_history(browser)
    assert not browser.errors, browser.errors


def scale_what_has_changed(lab, browser):
    open_service(browser, "web")
    browser.click("button", "Scale")
    browser.wait_text("dialog", "Replicas")
    browser.press("3")
    lab["nas"].kith_docker("service", "scale", "-d", "blog_web=2")
    browser.click("dialog button", "Scale")
    browser.wait_text("dialog", "was changed in the meantime. Check it, and try again It now has 2 replicas")
    shoot(browser, "scale-changed")
    confirm(browser, "Scale")
    wait_each_once(lab, "blog_web", 3, 60)


def reload_during_the_move_of_a_task(lab, browser):
    (source,) = slots(lab, "blog_db")[1]
    (container,) = containers(lab, "blog_db")
    lab[source].docker("exec", container, "dd", "if=/dev/urandom", "of=/data/rows", "bs=1M", "count=16")
    target = lab.others(source)[0].name
    open_service(browser, "db")
    browser.click("button", "Move blog_db.1")
    confirm(browser, "Move")
    browser.reload()
    browser.wait_text(".note", f"Moving blog_db.1 to {target}. Copied")
    for _ in ("watched", "reloaded"):
        browser.wait_text(".note", f"blog_db.1 has moved to {target}", 90)
        browser.reload()


def check_for_updates(lab, browser, registry):
    def lookups():
        return sum(registry.count(host, "/v2/app/manifests/latest HTTP") for host in lab)

    push(lab["nuc"], "2")
    before, begun = lookups(), len(browser.requests)
    browser.click("nav a", "Apps")
    browser.wait_text(".updates", "Not checked yet")
    wait_for(lambda: browser.texts("h1") and sum(url.endswith("/updates") for url in browser.requests[begun:]) > 2, 30, "three polls")
    assert lookups() == before
    browser.click("button", "Check now")
    browser.wait_text(".update", f"blog_web newer image {APP}", 60)
    asked = lookups()
    browser.reload()
    browser.wait_text(".updates", "1 update available")
    assert lookups() == asked > before
    shoot(browser, "updates")


def open_snapshots_while_the_repository_hangs(host, browser, server):
    host.cli("snapshot", "setup", "--env-file", server.env_file(), "--at", "0 3 29 2 *", timeout=120)
    host.cli("snapshot", "create", "blog", timeout=180)
    browser.click("nav a", "Snapshots")
    browser.wait_text(".stored", "complete", 60)
    (first,) = browser.texts(".stored code")
    browser.click("nav a", "Apps")
    host.cli("snapshot", "create", "blog", timeout=180)
    server.hang(True)
    browser.reload()
    browser.click("nav a", "Snapshots")
    browser.wait_text(".listing", f"Reading the repository {server.url()}")
    browser.wait_text(".note", f"The repository {server.url()} cannot be read: no answer within 45 s. This list is from", 90)
    assert browser.texts(".stored code") == [first]
    shoot(browser, "snapshots-hang")
    server.hang(False)
    browser.click("button", "Try again")
    wait_for(lambda: len(browser.texts(".stored")) == 2 and not browser.texts(".note"), 25, "the new list", every=0.5)


@case(agents=False, names=("nas", "nuc"), seconds=700, images=("restic",), needs=(chromium, outside.programs), patient=True)
def a_changed_service_a_tasks_move_updates_and_a_hung_repository_show_as_they_are(lab):
    nas, browser, registry = lab["nas"], start(lab, volumes={"bandwidth_mbit": 8}), Registry(lab, public=True)
    push(nas, "1")
    deploy(nas, "blog_web", APP, "--no-resolve-image")
    deploy(nas, "blog_db", lab.image, "--no-resolve-image", "--mount=src=blog_db,dst=/data")
    log_in(browser, nas)
    browser.wait_text("h1", "Both services are up", 90)
    scale_what_has_changed(lab, browser)
    reload_during_the_move_of_a_task(lab, browser)
    check_for_updates(lab, browser, registry)
    open_snapshots_while_the_repository_hangs(nas, browser, outside.RestServer(lab))
    assert not browser.errors, browser.errors
