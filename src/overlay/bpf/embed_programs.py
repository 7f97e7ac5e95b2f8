"""Writes the programs of a BPF object file as a C++ header: their instructions, and where which map belongs.

    embed_programs.py OBJECT HEADER
"""

import struct
import sys

RELOCATIONS, MAP_ADDRESS = 9, 1  # SHT_REL, R_BPF_64_64


def text(table, at):
    return table[at:table.index(b"\0", at)].decode()


def main(source, target):
    with open(source, "rb") as file:
        elf = file.read()
    assert elf[:6] == b"\x7fELF\x02\x01", f"{source}: no 64-bit little-endian object"
    start, = struct.unpack_from("<Q", elf, 0x28)
    size, count, names = struct.unpack_from("<HHH", elf, 0x3a)
    # Each: name, type, flags, address, offset, size, link, info, alignment, size of an entry.
    sections = [struct.unpack_from("<IIQQQQIIQQ", elf, start + number * size) for number in range(count)]
    content = lambda section: elf[section[4]:section[4] + section[5]]
    name_of = lambda section: text(content(sections[names]), section[0])
    lines = ["#pragma once", "", '#include "overlay/bpf/bpf.h"', "", "namespace kith {"]
    for number, section in enumerate(sections):
        if not name_of(section).startswith(("tc/", "output/")):
            continue
        name = "".join(part.capitalize() for part in name_of(section).partition("/")[2].split("_"))
        words = struct.unpack(f"<{section[5] // 8}Q", content(section))
        lines.append(f"constexpr uint64_t k{name}[] = {{{', '.join(f'{word:#x}' for word in words)}}};")
        uses = []
        for other in sections:
            if other[1] != RELOCATIONS or other[7] != number:
                continue
            symbols = sections[other[6]]
            for offset, info in struct.iter_unpack("<QQ", content(other)):
                assert info & 0xffffffff == MAP_ADDRESS, f"{name}: what is relocation {info & 0xffffffff}?"
                symbol, = struct.unpack_from("<I", content(symbols), (info >> 32) * 24)
                uses.append(f'{{{offset // 8}, "{text(content(sections[symbols[6]]), symbol)}"}}')
        if uses:
            lines.append(f"constexpr BpfMapUse k{name}Maps[] = {{{', '.join(uses)}}};")
    with open(target, "w") as header:
        print(*lines, "}", sep="\n", file=header)


if __name__ == "__main__":
    main(*sys.argv[1:])
