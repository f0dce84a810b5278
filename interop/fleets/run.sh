# Six typical fleets of 300 devices, with time scaled down. Each finishes a good release, and stops a bad one.
. "$(dirname "$0")/../lib.sh"
start_cluster
python3 "$suite/fleets.py" "$(device_url 1)" "$(device_url 2)" "$(device_url 3)"
