# Builds the four services as their owners would. `build SERVICE VERSION [hangs]` writes the file that `file SERVICE VERSION` names.
# A machine's address is in $ADDRESS, and its scratch directory in $ROOT.

file() {
  case $1 in
    site) echo "site-$2.tar.bz2" ;;
    cache) echo "cache-$2.tar.xz" ;;
    app) echo "app-$2.tar.zst" ;;
    tool) echo "tool_$2_all.deb" ;;
  esac
}

build() {
  mkdir "$1-$2"
  (umask 022; cd "$1-$2"; "build_$1" "${@:2}")
  if [ "$1" = tool ]; then quietly dpkg-deb --root-owner-group --build "$1-$2" "$(file "$@")"; else tar -caf "$(file "$@")" "$1-$2"; fi
}

# nginx detaches as a daemon, and its workers drop their privileges. A user namespace has no second user.
build_site() {
  local user=root
  if setpriv --reuid 65534 true 2> /dev/null; then user="nobody nogroup"; fi
  mkdir www
  echo "$1" > www/index.html
  cat > start << END
#!/bin/sh
cat > "\$ROOT/nginx.conf" << CONF
user $user; pid \$ROOT/nginx.pid; events {}
http {
  access_log off;
$(for kind in client_body proxy fastcgi uwsgi scgi; do echo "  ${kind}_temp_path \$ROOT/$kind;"; done)
  server { listen \$ADDRESS:8080; root \$PWD/www; }
}
CONF
exec nginx -e stderr -c "\$ROOT/nginx.conf"
END
  chmod +x start
}

# Redis overwrites its environment with its process title.
build_cache() {
  printf '#!/bin/sh\nexec redis-server --bind $ADDRESS --save "" --dbfilename %s\n' "$1" > start
  chmod +x start
}

# The virtual environment has an absolute link to the interpreter that has gunicorn.
build_app() {
  "$(sed -n '1s/^#! *//p' "$(command -v gunicorn)")" -m venv --without-pip --system-site-packages venv
  cat > app.py << END
import time

started = time.monotonic()

def app(environ, start_response):
    if "${2:-}" and time.monotonic() - started > 3:
        time.sleep(3600)
    start_response("200 OK", [])
    return [b"$1"]
END
  printf 'import os\nbind = os.environ["ADDRESS"] + ":8000"\n' > gunicorn.conf.py
}

build_tool() {
  mkdir -p DEBIAN usr/bin
  printf 'Package: tool\nVersion: %s\nArchitecture: all\nMaintainer: Tidegate <tidegate@example.com>\nDescription: a sample\n' "$1" > DEBIAN/control
  printf '#!/bin/sh\necho %s\n' "$1" > usr/bin/tool
  chmod 755 . DEBIAN usr/bin/tool
}
