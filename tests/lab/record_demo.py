"""Records the cut cable of the demo, and draws it as the animation in the README. Every line appears when the demo printed it.

    sudo python3 tests/lab/record_demo.py [docs/demo.svg]
"""

import contextlib
import io
import re
import sys
import time
from html import escape
from pathlib import Path
from typing import NamedTuple

import demo
from host import REPO
from lab import Lab
from owner import DISK_MB, Owner
from visitors import WordPress

BOLD, GREY, PLAIN = "\033[1m", "\033[2m", "\033[0m"
FIRST = "# docker service ps"  # the scene begins with the first line that has this
NEXT_SCENE = "any host that is left"
HOLD_SECONDS = 8.0  # the last frame stays before the animation repeats
FONT, COLUMN, ROW, MARGIN = 13, 7.9, 17, 14  # pixels


class Line(NamedTuple):
    seconds: float
    text: str


class Recorder(io.StringIO):
    """Stands in for the terminal."""

    def __init__(self) -> None:
        super().__init__()
        self.lines: list[Line] = []
        self.unfinished = ""

    def write(self, text: str) -> int:
        *whole, self.unfinished = (self.unfinished + text).split("\n")
        self.lines += [Line(time.monotonic(), line) for line in whole]
        return len(text)


def record() -> list[Line]:
    """The demo's first half."""
    demo.BOLD, demo.GREY, demo.PLAIN = BOLD, GREY, PLAIN
    recorder = Recorder()
    compose = demo.find_compose()
    with Lab(names=demo.NAMES, disk_mb=DISK_MB) as lab, contextlib.redirect_stdout(recorder):
        owner = Owner(lab, WordPress, compose)
        demo.form_cluster(lab, owner)
        demo.run_a_service(lab, owner)
    return recorder.lines


def scene(lines: list[Line]) -> list[Line]:
    """One unbroken stretch, with times from its start."""
    first, after = (next(index for index, line in enumerate(lines) if mark in line.text) for mark in (FIRST, NEXT_SCENE))
    chosen = lines[first:after - 1]  # a title has an empty line above it
    return [Line(line.seconds - chosen[0].seconds, line.text) for line in chosen]


def as_markup(text: str) -> str:
    marked = escape(text, quote=False).replace(PLAIN, "</tspan>")
    return marked.replace(BOLD, '<tspan class="bold">').replace(GREY, '<tspan class="grey">')


def as_svg(lines: list[Line]) -> str:
    """A viewer that does not animate shows all lines."""
    seconds = lines[-1].seconds + HOLD_SECONDS
    columns = max(len(re.sub(r"\033\[\dm", "", line.text)) for line in lines)
    width, height = round(columns * COLUMN) + 2 * MARGIN, len(lines) * ROW + 2 * MARGIN
    frames = texts = ""
    for row, line in enumerate(lines):
        frames += f"@keyframes l{row}{{0%{{opacity:0}}{100 * line.seconds / seconds:.2f}%,to{{opacity:1}}}}\n"
        texts += f'<text x="{MARGIN}" y="{MARGIN + FONT + row * ROW}" style="animation-name:l{row}">{as_markup(line.text)}</text>\n'
    size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
    return f"""<svg xmlns="http://www.w3.org/2000/svg" {size} xml:space="preserve">
<!-- Recorded by tests/lab/record_demo.py. -->
<style>
text{{font:{FONT}px ui-monospace,Menlo,Consolas,"DejaVu Sans Mono",monospace;fill:#e6e9f0;white-space:pre;
animation:{seconds:.2f}s step-end infinite}}
.bold{{font-weight:700;fill:#f2c14e}}
.grey{{fill:#98a1b3}}
@media (prefers-reduced-motion){{text{{animation:none!important}}}}
{frames}</style>
<rect width="100%" height="100%" rx="8" fill="#181c25"/>
{texts}</svg>
"""


def main() -> None:
    lines = scene(record())
    print("\n".join(f"{line.seconds:6.2f}  {line.text}" for line in lines))
    (Path(sys.argv[1]) if sys.argv[1:] else Path(REPO, "docs", "demo.svg")).write_text(as_svg(lines))


if __name__ == "__main__":
    main()
