python3 -c 'import yaml' 2> /dev/null || { echo 'PyYAML is missing: install it with `apt-get install python3-yaml`' >&2; exit 1; }
