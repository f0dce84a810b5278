"""Usage: client.py URL TARGET FILE. Refreshes from keys/1.root.json, verifies the file, and prints the root's version."""

import json
import pathlib
import sys

from tuf.ngclient import Updater

url, target, file = sys.argv[1:]
updater = Updater("trusted", url, bootstrap=pathlib.Path("keys/1.root.json").read_bytes())
updater.get_targetinfo(target).verify_length_and_hashes(pathlib.Path(file).read_bytes())
print("root", json.loads(pathlib.Path("trusted/root.json").read_text())["signed"]["version"])
