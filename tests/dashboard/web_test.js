// The parts of the web client that need no browser. `./run test` bundles this and runs it with Node.js.

import assert from "node:assert/strict";
import test from "node:test";
import { LogDecoder } from "../../src/dashboard/web/log_decoder";
import { verdict } from "../../src/dashboard/web/status";
import { visible } from "../../src/dashboard/web/text";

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
        { at, task: "t1", stderr: false, text: "grüß" },
        { at, task: "t1", stderr: framed, text: " \\u001b[2J" },
      ]);
    }
  }
});

test("a line without Docker's prefix is kept whole", () => {
  assert.equal(new LogDecoder(true).take(frame(2, "pi is down\n"))[0].text, "pi is down");
});

test("control characters are spelled out, but for tab and newline", () => {
  assert.equal(visible("a\x00\r\x7f\x9b\u202eb\t\n😀"), "a\\u0000\\u000d\\u007f\\u009b\\u202eb\t\n😀");
});

test("the verdict is green only if every service that should run does", () => {
  const of = (...states) => verdict({ services: states.map((state) => ({ state })) });
  assert.deepEqual(of("up", "up", "stopped", "completed"), { tone: "good", word: "All 2 services are up" });
  assert.deepEqual(of("up", "degraded", "down"), { tone: "bad", word: "1 of 3 services is down" });
  for (const state of ["starting", "updating", "degraded"]) assert.notEqual(of("up", state).tone, "good");
  assert.equal(of().tone, "idle");
  assert.equal(of("stopped").tone, "idle");
});
