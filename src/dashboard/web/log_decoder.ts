import { type Pen, paint, type Span } from "./ansi";

/** `text` is that of all `spans`. */
export type LogLine = { at: number; task: string; stderr: boolean; text: string; spans: Span[] };

const FRAME_HEADER = 8;
const LAST_STREAM = 3;
const MAX_LINE = 16_384;
const MAX_PENS = 256;
/** `TIMESTAMP DETAILS TEXT`, where the details are comma-separated pairs. Only the lines of a service have them. */
const PREFIX = /^(\d{4}-\d\d-\d\dT\S+) (?:\S*com\.docker\.swarm\.task\.id=(\w+)\S* )?/;

/** Cuts Docker's log stream into lines, wherever its chunks end. */
export class LogDecoder {
  private rest = new Uint8Array();
  private readonly utf8 = new TextDecoder();
  /** By task and stream: a colour can last for several lines, as in a stack trace. */
  private readonly pens = new Map<string, Pen>();
  /** With a terminal the stream is plain lines. An older Docker does not say which it sends, but the first byte does. */
  private framed?: boolean;

  take(chunk: Uint8Array): LogLine[] {
    let bytes = new Uint8Array(this.rest.length + chunk.length);
    bytes.set(this.rest);
    bytes.set(chunk, this.rest.length);
    if (bytes[0] !== undefined) this.framed ??= bytes[0] <= LAST_STREAM;
    const lines: LogLine[] = [];
    for (let end = this.endOfFirst(bytes); end > 0; end = this.endOfFirst(bytes)) {
      const text = this.utf8.decode(bytes.subarray(this.framed ? FRAME_HEADER : 0, end));
      lines.push(this.parse(text, !!this.framed && bytes[0] === 2));
      bytes = bytes.subarray(end);
    }
    this.rest = bytes;
    return lines;
  }

  private parse(raw: string, stderr: boolean): LogLine {
    const prefix = PREFIX.exec(raw);
    const task = prefix?.[2] ?? "";
    const line = raw.slice(prefix?.[0].length).replace(/\r?\n$/, "");
    const cut = line.length > MAX_LINE;
    const source = `${task} ${stderr}`;
    const { spans, pen } = paint(cut ? `${line.slice(0, MAX_LINE)}…` : line, this.pens.get(source));
    if (this.pens.size >= MAX_PENS) this.pens.clear();
    this.pens.set(source, cut ? {} : pen);
    const text = spans.map((span) => span.text).join("");
    return { at: Date.parse(prefix?.[1] ?? "") || Date.now(), task, stderr, text, spans };
  }

  /** 0 if the first frame or line is incomplete. */
  private endOfFirst(bytes: Uint8Array): number {
    if (!this.framed) return bytes.indexOf(10) + 1 || (bytes.length > MAX_LINE ? bytes.length : 0);
    if (bytes.length < FRAME_HEADER) return 0;
    const end = FRAME_HEADER + new DataView(bytes.buffer, bytes.byteOffset).getUint32(4);
    return end <= bytes.length ? end : 0;
  }
}
