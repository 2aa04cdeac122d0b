#!/bin/sh
# Builds rqlite 8.43.4 with the fixes in patches/, as DIRECTORY/rqlited: sh rqlite/build.sh DIRECTORY
# It needs Go 1.27 or newer, a C compiler and patch. Go downloads the sources and checks them against go.sum.
set -eu

fail() {
  echo "$0: $1" >&2
  exit 1
}

[ $# -eq 1 ] && [ "${1#-}" = "$1" ] && [ -n "$1" ] || fail "name one directory for rqlited, such as /usr/local/bin"
for program in go "${CC:-cc}" patch; do
  command -v "${program%% *}" >/dev/null || fail "$program was not found. The build needs Go 1.27 or newer, a C compiler and patch"
done
mkdir -p "$1" && [ -w "$1" ] || fail "cannot write to $1"
target=$(cd "$1" && pwd)/rqlited
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work" "$target.$$"' EXIT
trap 'exit 1' HUP INT TERM

# Go's copy of a module is read-only, so the patches go into a second one.
module=github.com/rqlite/rqlite/v8 raft=github.com/hashicorp/raft
export GOTOOLCHAIN="${GOTOOLCHAIN:-auto}" GOWORK=off CC="${CC:-cc}" CGO_ENABLED=1 CGO_CFLAGS=-O2 GOGC=400
cp "$here/go.mod" "$here/go.sum" "$work"
cd "$work"
go mod download "$module" "$raft"
cp -R "$(go list -m -f '{{.Dir}}' "$module")" source
chmod -R u+w source
cp -R "$(go list -m -f '{{.Dir}}' "$raft")" source/raft
chmod -R u+w source/raft
find "$here/patches" -name '*.patch' | sort | while read -r file; do
  patch -s -t -F 0 -p 1 -d source <"$file"
done
go mod edit -replace "$module=./source" -replace "$raft=./source/raft"
go build -trimpath -buildvcs=false -gcflags=all=-dwarf=false -ldflags='-s -w' -o rqlited "$module/cmd/rqlited"

# A running rqlited keeps its old file, and a power cut leaves either program whole.
cp rqlited "$target.$$"
chmod 755 "$target.$$"
sync "$target.$$"
mv -f "$target.$$" "$target"
"$target" -version
