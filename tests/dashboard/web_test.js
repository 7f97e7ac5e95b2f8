// The parts of the web client that need no browser. `./run test` bundles this and runs it with Node.js.

import assert from "node:assert/strict";
import test from "node:test";
import { MAX_SPANS, paint } from "../../src/dashboard/web/ansi";
import { appLink } from "../../src/dashboard/web/app_link";
import { LogDecoder } from "../../src/dashboard/web/log_decoder";
import { isBehind, protectionStatus, serviceStatus, taskStatus, verdict } from "../../src/dashboard/web/status";
import { visible } from "../../src/dashboard/web/text";
import { volumeName } from "../../src/dashboard/web/volume_names";

const PREFIX = "2026-01-02T03:04:05.678901234Z com.docker.swarm.node.id=n,com.docker.swarm.task.id=t1,tag=x ";

function frame(stream, text) {
  const body = Buffer.from(text);
  const header = Buffer.from([stream, 0, 0, 0, 0, 0, 0, 0]);
  header.writeUInt32BE(body.length, 4);
  return Buffer.concat([header, body]);
}

test("a log gives the same lines wherever its chunks end", () => {
  const at = Date.UTC(2026, 0, 2, 3, 4, 5, 678);
  for (const framed of [true, false]) {
    const bytes = framed
      ? Buffer.concat([frame(1, `${PREFIX}grüß\n`), frame(2, `${PREFIX} \x1b[2J\n`)])
      : Buffer.from(`${PREFIX}grüß\r\n${PREFIX} \x1b[2J\r\n`);
    for (let cut = 0; cut <= bytes.length; cut++) {
      const decoder = new LogDecoder(framed);
      assert.deepEqual([...decoder.take(bytes.subarray(0, cut)), ...decoder.take(bytes.subarray(cut))], [
        { at, task: "t1", stderr: false, text: "grüß", spans: [{ text: "grüß", classes: "" }] },
        { at, task: "t1", stderr: framed, text: " \\u001b[2J", spans: [{ text: " \\u001b[2J", classes: "" }] },
      ]);
    }
  }
});

test("a line without Docker's prefix is kept whole", () => {
  assert.equal(new LogDecoder(true).take(frame(2, "pi is down\n"))[0].text, "pi is down");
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
  const lines = new LogDecoder(true).take(Buffer.concat(texts.map((text) => frame(1, text))));
  assert.deepEqual(lines.map(({ text, spans }) => text + spans[0].classes), ["ared", "b", "cred", "d"]);
});

test("control characters are spelled out, but for tab and newline", () => {
  assert.equal(visible("a\x00\r\x7f\x9b\u202eb\t\n😀"), "a\\u0000\\u000d\\u007f\\u009b\\u202eb\t\n😀");
});

const unattended = { problems: [] };

test("the verdict is green only if every service that should run does", () => {
  const of = (...states) => verdict({ services: states.map((state) => ({ state })), hosts: [], causes: [], unattended });
  assert.deepEqual(of("up", "up", "stopped", "completed"), { tone: "good", word: "All 2 services are up" });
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
    const causes = ["dead", "engine down"].includes(state) ? [{ host: "nas" }] : [];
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
  const state = { services: [{ state: "up" }], hosts: hostsWith({}), causes: [], unattended };
  assert.equal(verdict(state, [BLOG], [{ fault: false }]).tone, "good");
  assert.equal(verdict(state, [BLOG], [{ fault: true }]).tone, "bad");
  for (const change of [{ protection: "at_risk" }, { drill: { result: "failed" } }])
    assert.deepEqual(verdict(state, [{ ...BLOG, ...change }]), { tone: "warn", word: "The service is up, but blog is at risk" });
});

test("a failed snapshot shows in the verdict, also if nothing runs", () => {
  const failed = { hosts: [], causes: [], unattended: { problems: [{ code: "snapshot_failed" }] } };
  for (const state of ["up", "scheduled"]) {
    const { tone, word } = verdict({ ...failed, services: [{ state }] });
    assert.equal(tone, "warn");
    assert.match(word, /, but a snapshot failed$/);
  }
});

test("a drill excuses the outage of its own project only", () => {
  const drilled = [{ ...BLOG, services: ["blog_db"], drill: { result: "running" } }];
  const without = (name) => verdict({ services: [{ name, state: "down" }], hosts: hostsWith({}), causes: [], unattended }, drilled);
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
