#!/bin/sh
# Installs the programs that tests need, at pinned versions: sh tests/install-components.sh [NAME…]. Without names, it
# installs all of them. Programs that are already installed are kept. Debian packages need root, and everything else
# goes into .tools.
set -eu
cd "$(dirname "$0")/.."
umask 022

ALL="strace openssl curl postgres rqlite rqlite-stock redis aws mc minio minio-2023 rclone helm opentofu vault node azurite fake-gcs-server
     bindfs chromium docker-compose nginx prometheus restic s3cmd s3fs wrk rabbitmq kafka nats ip iptables grpcurl axe
     garage seaweedfs pythons ext4 xfs bun clickhouse hadoop java-sdk litestream minio-java mountpoint pgbackrest
     registry s5cmd actionlint versitygw duckdb-iceberg pyiceberg spark"
APPLICATIONS=tests/clients/applications/programs

install() {
  case $1 in
    bindfs | chromium | curl | docker-compose | iptables | openssl | restic | s3cmd | s3fs | strace | wrk) debian "$1" "$1" ;;
    actionlint) conda actionlint actionlint=1.7.12 shellcheck=0.11.0 ;;
    aws) python_packages aws awscli==1.46.3 'botocore[crt]' ;; # with awscrt, it supports every checksum algorithm
    axe) npm_packages tests/api/console .tools/axe ;;
    azurite) npm_packages tests/support/azurite .tools/azurite ;;
    bun) npm_packages $APPLICATIONS/bun .tools/bun ;;
    clickhouse) python_packages clickhouse chdb-core==26.12.0 ;;
    duckdb-iceberg) duckdb_with_iceberg 2.0.0 ;;
    ext4) debian mkfs.ext4 e2fsprogs ;;
    fake-gcs-server) go_program fake-gcs-server '' go install github.com/fsouza/fake-gcs-server@v1.56.1 ;;
    garage) conda garage garage=2.2.0 ;;
    grpcurl) conda grpcurl grpcurl=1.9.3 ;;
    hadoop | java-sdk | minio-java) debian javac default-jdk-headless; java_libraries "$1" "$APPLICATIONS/$1" ;;
    helm) conda helm3 kubernetes-helm=3.19.0; conda helm4 kubernetes-helm=4.2.0 ;;
    ip) debian ip iproute2 ;;
    kafka) java_libraries kafka tests/support/kafka ;;
    litestream) conda litestream litestream=0.5.10 ;;
    mc) conda mc minio-client=2025.08.13.08.35.41 ;;
    minio) conda minio minio-server=2025.01.20.14.49.07 ;;
    minio-2023) conda minio-2023 minio-server=2023.08.23.10.07.06 ;; # the oldest release whose drives are tested
    mountpoint) python_packages mountpoint s3torchconnectorclient==1.5.0 ;;
    nats) unpacked nats-server usr/sbin/nats-server ;;
    nginx) unpacked nginx usr/sbin/nginx ;;
    node) npm_packages tests/clients/tools tests/clients/tools ;;
    opentofu) conda opentofu opentofu=1.11.5 terraform-provider-aws=6.46.0 ;;
    pgbackrest) pgbackrest_with_postgres ;;
    postgres) postgres postgres 17.10 ;;
    prometheus) unpacked prometheus usr/bin/prometheus ;; # with promtool
    pyiceberg) python_packages pyiceberg 'pyiceberg[pyarrow,pyiceberg-core,rest-sigv4]==0.12.0' ;;
    pythons) conda python3.14 'python=3.14.*=*_cp314' pip; conda python3.15 'python=3.15.*=*_cp315' pip ;;
    rabbitmq) conda rabbitmq rabbitmq-server=4.2.5 ;;
    rclone) conda rclone rclone=1.73.3 ;;
    redis) redis ;;
    registry) unpacked docker-registry usr/bin/docker-registry; conda skopeo skopeo=1.22.0 ;;
    rqlite) rqlite rqlite rqlite ;;
    rqlite-stock) stock_rqlite ;;
    s5cmd) conda s5cmd s5cmd=2.3.0 ;;
    seaweedfs) conda seaweedfs seaweedfs=4.18 ;;
    spark) spark ;;
    vault) conda vault vault=1.21 ;;
    versitygw) go_program versitygw '' go install github.com/versity/versitygw/cmd/versitygw@v1.7.0 ;;
    xfs) debian mkfs.xfs xfsprogs ;;
    *) fail "there is no component '$1'. There are: $(echo $ALL)" ;;
  esac
}

fail() {
  echo "$0: $1" >&2
  exit 1
}

has() { command -v "$1" >/dev/null 2>&1; }

# debian PROGRAM PACKAGE: installs the package unless the program is on the PATH.
debian() {
  if has "$1"; then return; fi
  has apt-get || fail "install $2 with your package manager"
  [ "$(id -u)" -eq 0 ] || fail "installing $2 needs root: sudo make test-deps"
  echo "Installing $2"
  apt install -y --no-install-recommends "$2"
}

# apt ARGUMENT…: runs apt-get. If that fails, it updates the package lists, which may be missing or stale, and retries.
apt() {
  export DEBIAN_FRONTEND=noninteractive
  apt-get -qq "$@" >/dev/null 2>&1 || { apt-get -qq update && apt-get -qq "$@" >/dev/null; }
}

# unpacked PACKAGE PROGRAM: unpacks a Debian package into .tools. Installing it would start a server.
unpacked() {
  if has "$1" || [ -x "/$2" ] || [ -x ".tools/$1/$2" ]; then return; fi
  has apt-get || fail "install $1 with your package manager"
  echo "Unpacking $1"
  rm -rf ".tools/$1"
  mkdir -p ".tools/$1"
  (cd ".tools/$1" && apt download "$1" && dpkg-deb --extract "$1"_*.deb . && rm "$1"_*.deb)
}

# is_current NAME WHAT: succeeds if .tools/NAME was completely installed from WHAT. Otherwise it removes the leftovers.
is_current() {
  if [ "$(cat ".tools/$1/.installed" 2>/dev/null)" = "$2" ]; then return; fi
  echo "Installing $1"
  rm -rf ".tools/$1"
  return 1
}

installed() { echo "$2" >".tools/$1/.installed"; }

# conda NAME PACKAGE…: installs conda-forge packages into .tools/NAME. If `outside` is set, .tools/NAME is a link into
# /var/tmp.
conda() {
  name=$1
  shift
  if ! has micromamba; then
    echo "$name was not installed: that takes micromamba. Without it on the PATH, its tests are skipped." >&2
  elif ! is_current "$name" "$*"; then
    prefix=$PWD/.tools/$name
    if [ -n "${outside:-}" ]; then
      prefix=$(mktemp -d /var/tmp/bleepstore-tests.XXXXXX)/$name
      chmod 755 "$(dirname "$prefix")"
      ln -s "$prefix" ".tools/$name"
    fi
    micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "$@" >/dev/null ||
      fail "could not install $*"
    installed "$name" "$*"
  fi
}

# postgres NAME VERSION: when the tests run as root, PostgreSQL runs as the user nobody, who may be unable to enter the
# checkout. PostgreSQL cannot be moved after installation, so it is then installed outside the checkout.
postgres() {
  if [ "$(id -u)" -eq 0 ] && ! setpriv --reuid 65534 --regid 65534 --clear-groups test -x "$PWD/.tools"; then outside=1; fi
  conda "$1" "postgresql=$2"
}

# Debian 12's pgBackRest supports PostgreSQL up to version 15. Unpacking it does not install the libraries that it needs.
pgbackrest_with_postgres() {
  unpacked pgbackrest usr/bin/pgbackrest
  if ! has pgbackrest && ! .tools/pgbackrest/usr/bin/pgbackrest version >/dev/null 2>&1; then
    apt install -y --no-install-recommends libpq5 libssh2-1 libxml2
  fi
  postgres postgres15 15.18
}

# Debian's redis-server package would start a server. The same binary is in redis-tools, under another name.
redis() {
  if has redis-server; then return; fi
  debian redis-check-rdb redis-tools
  mkdir -p .tools/redis/bin
  ln -sf "$(command -v redis-check-rdb)" .tools/redis/bin/redis-server
}

# duckdb_with_iceberg VERSION: an extension works only with the DuckDB release that it was built for.
duckdb_with_iceberg() {
  python_packages duckdb-iceberg "duckdb==$1" "duckdb-extension-avro==$1" "duckdb-extension-httpfs==$1" \
    "duckdb-extension-iceberg==$1"
}

# Spark 4.1 is the latest release for which Iceberg has a runtime, and it does not run on Java 25.
spark() {
  python_packages spark pyspark==4.1.4
  java_libraries spark-iceberg tests/clients/iceberg/programs/spark
  conda java21 openjdk=21
}

# python_packages NAME PACKAGE…: installs packages into an environment of their own, because they pin other versions of
# our dependencies, or are large.
python_packages() {
  name=$1
  shift
  if is_current "$name" "$1"; then return; fi
  "${PYTHON:-python3}" -m venv ".tools/$name"
  ".tools/$name/bin/python" -m pip install --quiet --disable-pip-version-check "$@"
  installed "$name" "$1"
}

# java_libraries NAME FOLDER: copies the dependencies in FOLDER/pom.xml into .tools/NAME/libs. They need Java 25.
java_libraries() {
  source=$(cksum "$2/pom.xml")
  if is_current "$1" "$source"; then return; fi
  debian mvn maven
  mvn --quiet --batch-mode --file "$2/pom.xml" -DoutputDirectory="$PWD/.tools/$1/libs" \
    org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
  installed "$1" "$source"
}

# npm_packages FROM TO: installs the packages in FROM/package-lock.json into TO/node_modules.
npm_packages() {
  if cmp -s "$1/package-lock.json" "$2/node_modules/.installed-lock.json"; then return; fi
  debian node nodejs
  debian npm npm
  echo "Installing the npm packages of $1"
  if [ "$1" != "$2" ]; then mkdir -p "$2" && cp "$1/package.json" "$1/package-lock.json" "$2/"; fi
  (cd "$2" && npm ci --no-audit --no-fund --loglevel=error)
  cp "$1/package-lock.json" "$2/node_modules/.installed-lock.json"
}

# rqlite NAME FOLDER: builds rqlited with FOLDER/build.sh, and again whenever a file in that folder has changed.
rqlite() {
  debian gcc build-essential
  debian patch patch
  go_program "$1" "$(find "$2" -type f | sort | xargs cat | cksum)" sh "$2/build.sh" ".tools/$1/bin"
}

# The rqlited of earlier releases, for the tests of upgrades.
stock_rqlite() {
  mkdir -p .tools/rqlite-without-patches/patches
  cp rqlite/build.sh rqlite/go.mod rqlite/go.sum .tools/rqlite-without-patches
  rqlite rqlite-stock .tools/rqlite-without-patches
}

# go_program NAME CHECKSUM COMMAND…: builds an unpackaged Go program into .tools/NAME/bin. Go 1.21 and later download
# the Go release that a module requires.
go_program() {
  program=$1 source=$*
  shift 2
  if is_current "$program" "$source"; then return; fi
  if [ -z "$(go env GOTOOLCHAIN 2>/dev/null)" ]; then
    (conda go go-nocgo=1.27)
    PATH=$PWD/.tools/go/bin:$PATH
  fi
  if ! has go; then
    echo "$program was not built: that takes Go 1.27 or newer. Its tests are skipped." >&2
    return
  fi
  # To build faster, omit debug information and let the compiler use more memory.
  GOFLAGS="${GOFLAGS:-} -gcflags=all=-dwarf=false -ldflags=-w" GOGC=400 CC=gcc CGO_ENABLED=1 CGO_CFLAGS=-O2 \
    GOTOOLCHAIN=auto GOBIN="$PWD/.tools/$program/bin" "$@"
  installed "$program" "$source"
}

mkdir -p .tools
# shellcheck disable=SC2086  # a list of words
[ $# -gt 0 ] || set -- $ALL
# One failure does not stop the other installations. Each runs as a background job, because a subshell in a || list
# would ignore set -e.
status=0
for component in "$@"; do
  (install "$component") &
  wait $! || status=1
done
exit $status
