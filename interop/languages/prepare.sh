. ../build-system-tests.sh
