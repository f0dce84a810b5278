"""Runs the console blocks of a guide. In their output, [..] stands for any text within a line, and ... for any lines."""
import re
import subprocess
import sys
import time

blocks = "".join(re.findall(r"```console\n(.*?)```", open(sys.argv[1]).read(), re.S))
steps = re.findall(r"^\$ ([^\n]*<<'END'\n.*?\nEND|[^\n]*)\n(.*?)(?=^\$ |\Z)", blocks, re.S | re.M)
assert steps, "the guide has no commands"


def lines(text):
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


for command, expected in steps:
    parts = ("(.*\n)*" if line == "..." else re.escape(line).replace(r"\[\.\.\]", ".*") + "\n" for line in lines(expected))
    pattern = re.compile("".join(parts))
    # The next node may not have the last write yet, and a rollout admits a new device only after its first check.
    deadline = time.monotonic() + (10 if command.startswith(("curl", "sh machine", "tidegate rollout outcomes")) else 0)
    while True:
        output = subprocess.run(["bash", "-c", command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
        if pattern.fullmatch("".join(line + "\n" for line in lines(output))):
            break
        if time.monotonic() >= deadline:
            sys.exit(f"$ {command}\nexpected:\n{expected}got:\n{output}")
