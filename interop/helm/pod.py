"""Runs one pod of a rendered StatefulSet as a local process: pod.py MANIFESTS POD ADDRESS [COMMAND...]

Command and environment come from the manifest. Only what a container runtime provides is substituted: the binary's path,
the volumes (folders below the working directory), and the pod's address. With COMMAND it acts like `kubectl exec`.
"""

import os
import re
import sys

import yaml

manifests, pod, address, *command = sys.argv[1:]
with open(manifests) as file:
    spec = next(item for item in yaml.safe_load_all(file) if item and item["kind"] == "StatefulSet")["spec"]
pod_spec = spec["template"]["spec"]
(container,) = pod_spec["containers"]

volumes = {volume["name"]: f"secrets/{volume['secret']['secretName']}" for volume in pod_spec.get("volumes", [])}
for claim in spec["volumeClaimTemplates"]:
    name = claim["metadata"]["name"]
    volumes[name] = f"claims/{name}-{pod}"
    os.makedirs(volumes[name], exist_ok=True)

substitutes = {mount["mountPath"] + "/": os.path.abspath(volumes[mount["name"]]) + "/" for mount in container["volumeMounts"]}
substitutes |= {"/usr/bin/tidegate": os.environ["TIDEGATE_BIN"], "0.0.0.0": address}
# The stand-in for 0.0.0.0 is a loopback address, where the admin port would be open.
env = {"PATH": os.environ["PATH"], "TIDEGATE_AUTH_REQUIRED": "true"}


def expand(text):
    """Expands $(NAME) and $$ by the rules of Kubernetes, then substitutes."""
    text = re.sub(r"\$\$|\$\((\w+)\)", lambda match: env.get(match[1], match[0]) if match[1] else "$", text)
    return re.sub("|".join(map(re.escape, substitutes)), lambda match: substitutes[match[0]], text)


for variable in container["env"]:
    is_pod_name = variable.get("valueFrom") == {"fieldRef": {"fieldPath": "metadata.name"}}
    env[variable["name"]] = pod if is_pod_name else expand(variable["value"])

command = [expand(word) for word in command or container["command"]]
os.execve(command[0], command, env)
