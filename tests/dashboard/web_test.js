// The parts of the web client that need no browser. `./run test` bundles this and runs it with Node.js.

import assert from "node:assert/strict";
import test from "node:test";
import { MAX_SPANS, paint } from "../../src/dashboard/web/ansi";
import { appLink, projectLinks, proxyLinks } from "../../src/dashboard/web/app_link";
import { syncRemark, worstLag } from "../../src/dashboard/web/lag";
import { LogDecoder } from "../../src/dashboard/web/log_decoder";
import { isBehind, isTold, protectionStatus, serviceStatus, taskStatus, worstFirst } from "../../src/dashboard/web/status";
import { duration, visible, withLocalTimes } from "../../src/dashboard/web/text";
import { tallies, verdict } from "../../src/dashboard/web/verdict";
import { volumeName } from "../../src/dashboard/web/volume_names";

const PREFIX = "2026-01-02T03:04:05.678901234Z com.docker.swarm.node.id=n,com.docker.swarm.task.id=t1,tag=x ";

function frame(stream, text) {
  const body = Buffer.from(text);
  const header = Buffer.from([stream, 0, 0, 0, 0, 0, 0, 0]);
  header.writeUInt32BE(body.length, 4);
  return Buffer.concat([header, body]);
}

test("the lag is synchronous only if every running project is", () => {
  const held = { lag_ms: 9000, sync: { synchronous: true, cause: "", text: "" } };
  const off = { lag_ms: 2000, sync: { synchronous: false, cause: "off", text: "Asynchronous by choice" } };
  const stopped = { lag_ms: 1000, sync: null };
  assert.equal(worstLag([held, stopped]).text, "synchronous");
  assert.equal(worstLag([held, off, stopped]).text, worstLag([off]).text);
  assert.equal(worstLag([stopped]).synchronous, false);
  assert.equal(worstLag([held, { ...off, lag_ms: null }]), null);
  assert.equal(worstLag([]), null);
});

test("a cause of being asynchronous is shown unless it passes or is told already", () => {
  const remark = (cause, protection) => syncRemark({ sync: { cause, text: "why" }, protection });
  assert.equal(remark("sd_card", "at_risk"), "why");
  assert.equal(remark("no_current_copy", "protected"), "why");
  assert.equal(remark("no_current_copy", "at_risk"), "");
  assert.equal(remark("starting", "protected"), "");
  assert.equal(syncRemark({ sync: null, protection: "protected" }), "");
});

test("a log gives the same lines wherever its chunks end", () => {
  const at = Date.UTC(2026, 0, 2, 3, 4, 5, 678);
  for (const framed of [true, false]) {
    const bytes = framed
      ? Buffer.concat([frame(1, `${PREFIX}grüß\n`), frame(2, `${PREFIX} \x1b[2J\n`)])
      : Buffer.from(`${PREFIX}grüß\r\n${PREFIX} \x1b[2J\r\n`);
    for (let cut = 0; cut <= bytes.length; cut++) {
      const decoder = new LogDecoder();
      assert.deepEqual([...decoder.take(bytes.subarray(0, cut)), ...decoder.take(bytes.subarray(cut))], [
        { at, task: "t1", stderr: false, text: "grüß", spans: [{ text: "grüß", classes: "" }] },
        { at, task: "t1", stderr: framed, text: " \\u001b[2J", spans: [{ text: " \\u001b[2J", classes: "" }] },
      ]);
    }
  }
});

test("a line without Docker's prefix is kept whole", () => {
  assert.equal(new LogDecoder().take(frame(2, "pi is down\n"))[0].text, "pi is down");
});

test("a container's log has times without details, with or without a terminal", () => {
  const line = "2026-01-02T03:04:05.678901234Z ready <b>\n";
  for (const bytes of [frame(1, line), Buffer.from(line)]) {
    const [{ at, task, text }] = new LogDecoder().take(bytes);
    assert.deepEqual([at, task, text], [Date.UTC(2026, 0, 2, 3, 4, 5, 678), "", "ready <b>"]);
  }
});

test("colour codes become classes, and every other sequence is spelled out", () => {
  for (const [line, expected] of [
    ["a\x1b[1;31mb\x1b[22mc\x1b[md", "(a)bold red(b)red(c)(d)"],
    ["\x1b[01;32m\x1b[Kok\x1b[m\x1b[K", "bold green(ok)"],
    ["\x1b[97;42m200\x1b[49;39m.", "white on-green(200)(.)"],
    ["\x1b[38;5;196;4ma\x1b[0;38;5;240mb\x1b[38;5;12mc", "red underline(a)grey(b)blue(c)"],
    ["\x1b[38;2;0;200;210ma\x1b[38:2::250:200:0mb\x1b[0;4:3mc", "cyan(a)yellow(b)underline(c)"],
    ["\x1b[8mconcealed\x1b[999m<b>", "(concealed<b>)"],
    ["\x1b[2K\x1b]8;;x\x07\x1b[31", "(\\u001b[2K\\u001b]8;;x\\u0007\\u001b[31)"],
  ])
    assert.equal(paint(line).spans.map(({ text, classes }) => `${classes}(${text})`).join(""), expected);
});

test("a line with too many colours keeps its text", () => {
  const { spans } = paint("\x1b[31ma\x1b[32mb".repeat(500));
  assert.equal(spans.length, MAX_SPANS + 1);
  assert.equal(spans.map(({ text }) => text).join(""), "ab".repeat(500));
});

test("a colour lasts into the next line of its own task only", () => {
  const texts = [`${PREFIX}\x1b[31ma\n`, `${PREFIX.replace("t1", "t2")}b\n`, `${PREFIX}c\x1b[0m\n`, `${PREFIX}d\n`];
  const lines = new LogDecoder().take(Buffer.concat(texts.map((text) => frame(1, text))));
  assert.deepEqual(lines.map(({ text, spans }) => text + spans[0].classes), ["ared", "b", "cred", "d"]);
});

test("control characters are spelled out, but for tab and newline", () => {
  assert.equal(visible("a\x00\r\x7f\x9b\u202eb\t\n😀"), "a\\u0000\\u000d\\u007f\\u009b\\u202eb\t\n😀");
});

test("an outage keeps its seconds", () => {
  const shown = [30, 12_200, 59_600, 134_000, 3_599_700, 7_500_000, 259_200_000].map(duration);
  assert.deepEqual(shown, ["0.1 s", "13 s", "1 min 0 s", "2 min 14 s", "1 h 0 min", "2 h 5 min", "3 days"]);
});

test("a time in a sentence is shown in the browser's zone, and other text stays", () => {
  const local = new Date(Date.UTC(2020, 5, 1, 6, 18)).toTimeString().slice(0, 5);
  assert.match(withLocalTimes("written 2020-06-01 06:18 UTC, 3 h older"), new RegExp(`^written .*2020 ${local}, 3 h older$`));
  for (const text of ["2020-13-41 06:18 UTC", "at 06:18", "12020-06-01 06:18 UTC"]) assert.equal(withLocalTimes(text), text);
});

const unattended = { problems: [] };

test("the verdict is green only if every service that should run does", () => {
  const of = (...states) => verdict({ services: states.map((state) => ({ state, hosts: [] })), hosts: [], causes: [], unattended });
  assert.deepEqual(of("up", "up", "stopped", "completed"), { tone: "good", word: "2 services are up" });
  assert.deepEqual([of("up"), of("up", "up"), of("up", "up", "up")].map(({ word }) => word), ["The service is up", "Both services are up", "All 3 services are up"]);
  assert.deepEqual(of("up", "degraded", "down"), { tone: "bad", word: "1 of 3 services is down" });
  for (const state of ["starting", "updating", "degraded"]) assert.notEqual(of("up", state).tone, "good");
  assert.equal(of().tone, "idle");
  assert.equal(of("stopped").tone, "idle");
});

const hostsWith = (states) => ["nas", "nuc", "pi"].map((name) => ({ id: name, name, state: states[name] ?? "ready" }));
const BLOG = { name: "blog", protection: "protected", primary: "nas", standbys: ["nuc"], drill: null };

test("nothing that rests on a silent host is green", () => {
  const service = { state: "up", hosts: ["nas"] };
  for (const state of ["ready", "suspect", "dead", "engine down"]) {
    const hosts = hostsWith({ nas: state });
    const causes = ["dead", "engine down"].includes(state) ? [{ host: "nas", symptoms: [] }] : [];
    const shown = [
      verdict({ services: [service], hosts, causes, unattended }),
      serviceStatus(service, hosts),
      taskStatus({ state: "running", wanted: true }, hosts[0]),
      ...hosts.map(({ name }) => protectionStatus(BLOG, hostsWith({ [name]: state }))),
    ];
    for (const { tone, word } of shown) assert.equal(tone === "good", state === "ready", `${state}: ${word}`);
  }
});

test("a project at risk, a failed drill and a second writer show in the verdict", () => {
  const state = { services: [{ state: "up", hosts: [] }], hosts: hostsWith({}), causes: [], unattended };
  assert.equal(verdict(state, [], [BLOG], [{ fault: false }]).tone, "good");
  assert.equal(verdict(state, [], [BLOG], [{ fault: true }]).tone, "bad");
  for (const change of [{ protection: "at_risk" }, { drill: { result: "failed" } }])
    assert.deepEqual(verdict(state, [], [{ ...BLOG, ...change }]), { tone: "warn", word: "The service is up, but blog is at risk" });
});

test("a failed snapshot shows in the verdict, also if nothing runs", () => {
  const failed = { hosts: [], causes: [], unattended: { problems: [{ code: "snapshot_failed" }] } };
  for (const state of ["up", "scheduled"]) {
    const { tone, word } = verdict({ ...failed, services: [{ state, hosts: [] }] });
    assert.equal(tone, "warn");
    assert.match(word, /, but a snapshot failed$/);
  }
});

test("a drill excuses the outage of its own project only", () => {
  const drilled = [{ ...BLOG, services: ["blog_db"], drill: { result: "running" } }];
  const without = (name) => verdict({ services: [{ name, state: "down" }], hosts: hostsWith({}), causes: [], unattended }, [], drilled);
  assert.deepEqual(without("blog_db"), { tone: "busy", word: "blog is in a drill" });
  assert.equal(without("wiki_db").tone, "bad");
});

test("a dead host is blamed only for the risks that it causes", () => {
  const cause = { host: "nuc", services: [], symptoms: [{ code: "standby_down", service: "blog_db" }] };
  const blamed = (service, code) => isBehind(cause, { protection: "at_risk", services: [service], objections: [{ code }] });
  assert.ok(blamed("blog_db", "standby_down") && blamed("wiki_db", "voters_down"));
  assert.ok(!blamed("wiki_db", "standby_down") && !blamed("blog_db", "port_in_use"));
});

test("a project's link goes to its likeliest web port", () => {
  const link = (floating, ...list) => {
    const ports = list.map(([published, target, ...addresses]) => ({ protocol: "tcp", published, target, addresses }));
    return appLink(floating, [{ hosts: ["nas"], ports }], [{ name: "nas", address: "fd00::1" }]);
  };
  assert.equal(link("192.0.2.5", [443, 443], [3306, 3306], [81, 81], [80, 8000]), "http://192.0.2.5");
  assert.equal(link("192.0.2.5", [222, 22], [4443, 443]), "https://192.0.2.5:4443");
  assert.equal(link("", [8080, 80]), "http://[fd00::1]:8080");
  assert.equal(link("", [8080, 80, "192.0.2.9"]), "http://192.0.2.9:8080");
  assert.equal(link("192.0.2.5", [5432, 5432], [8080, 80, "127.0.0.1"]), undefined);
  assert.equal(link("example.org/", [80, 80]), undefined);
});

test("volumes have the names of the Compose file", () => {
  const [adopted, derived] = ["ab".repeat(32), `kith-volume-blog_db.1.${"x".repeat(25)}`];
  const anonymous = [
    { name: adopted, owner: "blog_redis", target: "/data" },
    { name: derived, owner: "blog_db", target: "/var/lib/mysql" },
  ];
  for (const [name, expected] of [
    [adopted, "redis:/data"],
    [`${derived}@1a2b`, "db:/var/lib/mysql@1a2b"],
    ["cd".repeat(32), "unnamed cdcdcdcdcdcd"],
    ["blog_uploads", "uploads"],
    ["/srv/blog/db", "./db"],
    ["/srv/blog", "./"],
    ["/srv/blog2/db", "/srv/blog2/db"],
  ])
    assert.equal(volumeName(name, anonymous, "blog", "/srv/blog"), expected);
});

const member = (name, more) => ({ name, state: "up", protection: "protected", fate: "protected", host: "nas", behind: "", findings: [], containers: [], ...more });
const NAS = { name: "host-nas", service: "host-nas_containers", home: "nas", runs_on: "nas", standbys: ["nuc"], state: "up", story: "", risks: [] };

test("the headline counts the projects of a protected host, and is green only while they are well at home", () => {
  const of = (changes, host = {}, more = {}, rows = []) => {
    const state = { protects: true, services: [], hosts: hostsWith({}), causes: [], unattended, ...more };
    const on = { host: host.runs_on ?? "nas" };
    const projects = [member("wiki", on), member("photos", { ...on, ...changes }), member("films", { ...on, state: "stopped" })];
    const { tone, word } = verdict(state, [{ ...NAS, ...host, projects }], [], [], rows);
    return `${tone}: ${word}`;
  };
  const away = { runs_on: "nuc", standbys: ["nas"] };
  const lost = { hosts: hostsWith({ nas: "dead" }), causes: [{ host: "nas", symptoms: [] }] };
  const behind = { state: "up", protection: "off", behind: "It mounts /", host: "nas" };
  const drill = (result) => [
    { name: NAS.name, unit: NAS.name, services: [NAS.service], drill: { result } },
    { name: "wiki", unit: NAS.name, services: [], drill: { result } },
  ];
  assert.equal(of({}), "good: 2 projects are up");
  assert.equal(of({}, {}, { services: [{ state: "up", hosts: [] }] }), "good: 2 projects and 1 service are up");
  assert.equal(of({ state: "degraded" }), "warn: 1 of 3 projects is degraded");
  assert.equal(of({ protection: "at_risk" }), "warn: 2 projects are up, but photos is at risk");
  assert.equal(of(behind), "good: 2 projects are up");
  assert.equal(of({ ...behind, state: "down" }, away, lost), "bad: 1 of 3 projects is down");
  assert.equal(of(behind, away, { hosts: hostsWith({ nas: "suspect" }) }), "warn: nas is not answering");
  assert.equal(of(behind, away), "busy: 2 projects are up, away from nas");
  assert.equal(of({ ...behind, findings: [{}] }), "warn: 2 projects are up, but photos is at risk");
  assert.equal(of({ ...behind, state: "" }), "warn: 1 project is up, but photos is in an unknown state");
  assert.equal(of({ containers: [{ state: "exited", status: "Exited (1) 2 hours ago" }] }), "good: 2 projects are up");
  const failed = { unattended: { ...unattended, problems: [{ code: "operation_failed" }] } };
  assert.equal(of({}, {}, failed), "warn: 2 projects are up, but an operation failed");
  const cutOff = { ...lost, self: "pi", causes: [{ host: "nas", symptoms: [{ code: "cut_off" }] }] };
  assert.equal(of({ state: "down" }, {}, cutOff), "bad: Most hosts are down, or pi is cut off from them");
  assert.equal(of({}, {}, lost), "bad: nas is down");
  assert.equal(of({}, away, lost), "warn: 2 projects are up on nuc, but nas is down");
  assert.equal(of({ state: "down", fate: "left" }, away, lost), "bad: 1 of 3 projects is down");
  assert.equal(of({}, away), "busy: 2 projects are up on nuc, away from nas");
  assert.equal(of({ state: "down" }, {}, {}, drill("running")), "busy: The projects of nas are in a drill");
  assert.equal(of({}, {}, {}, drill("failed")), "warn: 2 projects are up, but the last drill failed");
  assert.equal(verdict({ protects: true, services: [{ state: "up" }] }).word, "Status unknown");
});

test("the counts add up to the rows of the lists", () => {
  const projects = [member("wiki"), member("films", { state: "stopped" }), member("metrics", { state: "down", behind: "It mounts /" }), member("mail")];
  const services = ["up", "scheduled", "degraded"].map((state) => ({ state, hosts: ["nuc"] }));
  const state = { protects: true, services, hosts: hostsWith({}), causes: [], unattended };
  assert.equal(verdict(state, [{ ...NAS, projects }]).word, "1 of 4 projects is down");
  assert.deepEqual(tallies(state, [{ ...NAS, projects }]), ["4 projects: 1 down, 2 up, 1 stopped", "3 services: 1 degraded, 1 up, 1 scheduled"]);
  assert.deepEqual(tallies({ ...state, services: [] }, [{ ...NAS, projects: [member("wiki"), member("mail")] }]), []);
  const silent = { ...state, protects: false, services: services.slice(0, 2), hosts: hostsWith({ nuc: "engine down" }) };
  assert.deepEqual([verdict(silent).word, ...tallies(silent, [])], ["nuc is down", "2 services: 1 unknown, 1 scheduled"]);
});

test("what is down comes first, and a rollout moves nothing", () => {
  const cards = ["up", "updating", "up degraded", "stopped", "degraded down", "down"];
  assert.deepEqual(worstFirst(cards, (card) => card.split(" ")), ["degraded down", "down", "up degraded", "up", "updating", "stopped"]);
});

test("a fault is left out only if the host's card tells it", () => {
  const host = { ...NAS, risks: [{ code: "standby_down" }], projects: [member("wiki", { findings: [{ code: "project_left" }] }), member("films")] };
  assert.ok(isTold({ code: "project_left", project: "wiki" }, host) && isTold({ code: "standby_down", service: NAS.service }, host));
  for (const symptom of [
    { code: "project_left", project: "films" },
    { code: "standby_down", service: "blog_db", project: "blog" },
    { code: "copies_kept", service: NAS.service },
    { code: "project_away", project: NAS.name },
  ])
    assert.ok(!isTold(symptom, host), symptom.code);
});

const ROUTER = "traefik.http.routers.a";

test("the labels of Traefik and Caddy give links", () => {
  for (const [labels, ...links] of [
    [{ [`${ROUTER}.rule`]: "Host(`a.lan`) && PathPrefix(`/b`) || Host(`c.lan`, `d.lan`)" }, "http://a.lan/b", "http://c.lan", "http://d.lan"],
    [{ [`${ROUTER}.rule`]: "Host(`a.lan`)", [`${ROUTER}.tls.certresolver`]: "le", [`${ROUTER}2.rule`]: "Host(`a.lan`)" }, "https://a.lan"],
    [{ [`${ROUTER}.rule`]: "Host(`a.lan`)", [`${ROUTER}.entrypoints`]: "web,websecure" }, "https://a.lan"],
    [{ [`${ROUTER}.rule`]: "Host(`a.lan`)", [`${ROUTER}.entrypoints`]: "insecure", [`${ROUTER}.tls`]: "false" }, "http://a.lan"],
    [{ [`${ROUTER}.rule`]: "!Host(`a.lan`) || HostRegexp(`.+`)" }],
    [{ caddy: "a.lan, http://b.lan c.lan:80", caddy_1: "*.d.lan :8080 (snippet) e.lan:8443/*" }, "https://a.lan", "http://b.lan", "http://c.lan:80", "https://e.lan:8443"],
  ])
    assert.deepEqual(proxyLinks(labels), links);
});

test("no label gives a link of another kind, or to another host than it shows", () => {
  for (const text of ["javascript:alert(1)", "javascript://a.lan/%0aalert(1)", "data:text/html;x", "file:///etc", "//a.lan", "a.lan@b.lan", "a.lan\\b", "<b>"])
    assert.deepEqual(proxyLinks({ caddy: text, [`${ROUTER}.rule`]: `Host(\`${text.replace(/\(1\)/, "")}\`)` }), [], text);
});

test("a protected project's ports are linked where they answer", () => {
  const port = (published, target, address = "") => ({ protocol: "tcp", published, target, address });
  const ports = [port(5432, 5432), port(81, 81, "127.0.0.1"), port(82, 82, "192.0.2.9"), port(8080, 80)];
  const containers = [
    { state: "running", ports, proxy_labels: { caddy: "wiki.lan" } },
    { state: "exited", ports: [port(83, 80)], proxy_labels: { caddy: "old.lan" } },
  ];
  const links = (more, state = "ready") =>
    projectLinks(member("wiki", { containers, ...more }), { address: "192.0.2.50" }, [{ name: "nas", state, address: "192.0.2.1" }]);
  assert.deepEqual(links({}), ["https://wiki.lan", "http://192.0.2.50:8080", "http://192.0.2.9:82"]);
  assert.equal(links({ behind: "It mounts /" })[1], "http://192.0.2.1:8080");
  assert.deepEqual(links({}, "dead"), []);
});
