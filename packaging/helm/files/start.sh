# A node id belongs to a volume, not to a pod: a node that lost its log must not return under its old id.
set -eu
number=$((${POD##*-} + 1))
id_file=$TIDEGATE_NODE_DATA_DIR.id
if [ ! -e "$TIDEGATE_NODE_DATA_DIR/identity" ]; then
  random=$(od -An -N4 -tu4 /dev/urandom)
  echo $((number * 1000000 + random % 1000000)) > "$id_file"
  sync "$id_file" "${id_file%/*}"
fi
# Volumes created by chart 0.1.0 have no id file.
export TIDEGATE_NODE_ID=$number
if [ -e "$id_file" ]; then read -r TIDEGATE_NODE_ID < "$id_file"; fi
exec /usr/bin/tidegate serve
