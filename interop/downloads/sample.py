"""Writes old.tar (219 MB of this machine's libraries) and new.tar, which has 30 MB more near its start."""

import os
import tarfile

MB = 1_000_000


def files():
    for root in ("/usr/lib", "/usr/bin", "/usr/share"):
        for directory, subdirectories, names in os.walk(root):
            subdirectories.sort()
            for path in (os.path.join(directory, name) for name in sorted(names)):
                if not os.path.islink(path) and os.path.isfile(path) and os.access(path, os.R_OK) and not path.endswith((".gz", ".png")):
                    yield path


def take(source, size):
    taken = []
    for path in source:
        if os.path.getsize(path) <= min(size, 10 * MB):
            taken.append(path)
            size -= os.path.getsize(path) + 768
        if size < MB // 10:
            return taken
    raise SystemExit("this machine has too few files")


source = files()
old, inserted = take(source, 219 * MB), take(source, 30 * MB)
for name, paths in (("old.tar", old), ("new.tar", old[:10] + inserted + old[10:])):
    with tarfile.open(name, "w", format=tarfile.GNU_FORMAT, dereference=True) as archive:
        for path in paths:
            archive.add(path)
