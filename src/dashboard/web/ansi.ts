// The colours in a log line. A line can choose among a few classes of style.css and nothing else, so it cannot hide
// text, move it, or make a link.

import { visible } from "./text";

export type Span = { text: string; classes: string };
/** The attributes in force. Each value is a class. */
export type Pen = { colour?: string; ground?: string; weight?: string; slant?: string; line?: string };

/** The rest of a line with more is not coloured. */
export const MAX_SPANS = 64;
/** SGR of ECMA-48, and "erase to the end of the line", which grep and gcc send after each. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences are the subject
const SEQUENCE = /\x1b\[(?:([\d;:]{0,64})m|0?K)/;
const HUES = ["grey", "red", "green", "yellow", "blue", "magenta", "cyan", "white"];
const ATTRIBUTES: Record<number, Pen> = {
  1: { weight: "bold" },
  2: { weight: "faint" },
  3: { slant: "italic" },
  4: { line: "underline" },
  22: { weight: "" },
  23: { slant: "" },
  24: { line: "" },
  39: { colour: "" },
  49: { ground: "" },
};

/** The nearest of the eight, which both themes keep readable. */
function hueOf(rgb: number[]): number {
  const [low, high] = [Math.min(...rgb), Math.max(...rgb)];
  if (high - low < 32) return high < 176 ? 0 : 7;
  return rgb.reduce((hue, part, bit) => (2 * part > low + high ? hue | (1 << bit) : hue), 0);
}

/** Takes `5;INDEX` or `2;R;G;B` from the front of `codes`. */
function takeHue(codes: number[]): number {
  if (codes.shift() === 2) return hueOf(codes.splice(0, 3));
  const index = codes.shift() ?? 7;
  if (index < 16) return index % 8;
  if (index >= 232) return hueOf([8 + 10 * (index - 232)]);
  return hueOf([36, 6, 1].map((step) => 51 * (Math.floor((index - 16) / step) % 6)));
}

function changed(before: Pen, parameters: string): Pen {
  let pen = { ...before };
  const codes = parameters
    .replace(/\b4:(\d)/g, (_, style) => (style === "0" ? "24" : "4"))
    .split(/;|:+/)
    .map(Number);
  for (let code = codes.shift(); code !== undefined; code = codes.shift()) {
    const tens = Math.floor(code / 10);
    const hue = HUES[[38, 48, 58].includes(code) ? takeHue(codes) : code % 10];
    if (code === 0) pen = {};
    else if (hue && (tens === 3 || tens === 9)) pen.colour = hue;
    else if (hue && (tens === 4 || tens === 10)) pen.ground = `on-${hue}`;
    else Object.assign(pen, ATTRIBUTES[code]);
  }
  return pen;
}

/** Any other escape sequence is spelled out. Returns the pen for the next line too. */
export function paint(line: string, first: Pen = {}): { spans: Span[]; pen: Pen } {
  const spans: Span[] = [];
  let pen = first;
  line.split(SEQUENCE).forEach((part: string | undefined, index) => {
    if (index % 2 && part !== undefined) pen = changed(pen, part);
    if (index % 2 || !part) return;
    const classes = spans.length < MAX_SPANS ? Object.values(pen).filter(Boolean).join(" ") : "";
    const last = spans[spans.length - 1];
    if (last?.classes === classes) last.text += visible(part);
    else spans.push({ text: visible(part), classes });
  });
  return { spans, pen };
}
