#!/usr/bin/env python3
"""The README's animation has the demo's own lines, at their own times."""

import re
import sys
import unittest
from pathlib import Path
from xml.etree import ElementTree

sys.path.append(str(Path(__file__).resolve().parent / "lab"))

import record_demo  # noqa: E402
from record_demo import BOLD, PLAIN, Line  # noqa: E402


class Recording(unittest.TestCase):
    def test_the_scene_keeps_its_text_and_its_timing(self):
        printed = [(90, "earlier"), (100, "nas# docker service ps web"), (100.5, f"  {BOLD}<b> & </text>{PLAIN}"), (103.25, "done"),
                   (104, ""), (104, "any host that is left accepts changes")]
        svg = record_demo.as_svg(record_demo.scene([Line(*line) for line in printed]))
        texts = ElementTree.fromstring(svg).findall("{*}text")
        self.assertEqual(["".join(text.itertext()) for text in texts], ["nas# docker service ps web", "  <b> & </text>", "done"])
        (seconds,) = re.findall(r"animation:([\d.]+)s", svg)
        shown = [round(float(seconds) * float(percent) / 100, 2) for percent in re.findall(r"([\d.]+)%,to", svg)]
        self.assertEqual(shown, [0, 0.5, 3.25])


if __name__ == "__main__":
    unittest.main()
