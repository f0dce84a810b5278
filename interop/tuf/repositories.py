"""Writes repositories of product lamp into directories: first, rotated, and faulty successors of that."""

import datetime
import pathlib

from securesystemslib.signer import CryptoSigner
from tuf.api.metadata import Metadata, MetaFile, Root, Snapshot, TargetFile, Targets, Timestamp

now = datetime.datetime.now(datetime.timezone.utc)
later = now + datetime.timedelta(days=7)
roots, keys = {}, {}


def signed(content, signers):
    metadata = Metadata(content)
    for signer in signers:
        metadata.sign(signer, append=True)
    return metadata.to_bytes()


def rotate():
    root, previous = Root(len(roots) + 1, expires=later, consistent_snapshot=False), keys.get("root", [])
    for name, role in root.roles.items():
        keys[name] = [CryptoSigner.generate_ed25519(), CryptoSigner.generate_ecdsa(), CryptoSigner.generate_rsa(size=2048)]
        role.threshold = 3
        for signer in keys[name]:
            root.add_key(signer.public_key, name)
    roots[f"{root.version}.root"] = signed(root, previous + keys["root"])


def write(directory, version, expires=later, signers=3, skew=0):
    targets = Targets(version + skew, expires=later)
    for path in pathlib.Path().glob("?.0.0/lamp"):
        targets.targets[str(path)] = target = TargetFile.from_file(str(path), str(path))
        target.unrecognized_fields["custom"] = {"product": "lamp", "version": path.parent.name, "scheme": "semver", "security_epoch": 0, "revert_to": []}
    files = roots | {
        "targets": signed(targets, keys["targets"][:signers]),
        "snapshot": signed(Snapshot(version, expires=later, meta={"targets.json": MetaFile(version)}), keys["snapshot"]),
        "timestamp": signed(Timestamp(version, expires=expires, snapshot_meta=MetaFile(version)), keys["timestamp"]),
    }
    pathlib.Path(directory).mkdir()
    for name, content in files.items():
        pathlib.Path(directory, f"{name}.json").write_bytes(content)


rotate()
write("first", 1)
rotate()
write("rotated", 3)
write("older", 2)
write("expired", 4, expires=now - datetime.timedelta(hours=1))
write("mixed", 5, skew=1)
write("under-signed", 7, signers=2)
write("repaired", 8)
