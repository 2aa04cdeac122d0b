#!/bin/sh
# notices.sh DIRECTORY: copies the licences and notices of Go and of every module in rqlited to DIRECTORY/MODULE@VERSION.
# Run it in this directory. It fails if a module has no licence.
set -eu
out=$1

copy() {
  mkdir -p "$out/$1"
  ls "$2"/LICEN[CS]E* >/dev/null
  find "$2" -maxdepth 1 -type f \( -name 'LICEN[CS]E*' -o -name 'NOTICE*' -o -name PATENTS \) \
    -exec install -m 0644 -t "$out/$1" {} +
}

copy "go@$(go env GOVERSION)" "$(go env GOROOT)"
format='{{with .Module}}{{with or .Replace .}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}{{end}}'
modules=$(go list -deps -f "$format" github.com/rqlite/rqlite/v8/cmd/rqlited)
echo "$modules" | sort -u | while read -r name source; do copy "$name" "$source"; done

cp -R patches "$out"
cat >"$out/README" <<'END'
rqlited is built from the Go modules that the directories here are named after. The command
`go mod download MODULE@VERSION` fetches the source code of each. BleepStore changes rqlite's own module and
hashicorp/raft with the files in patches/. Each is under the licence of the module that it changes: MIT for rqlite, and
MPL-2.0 for raft. SQLite, which rqlited includes, is in the public domain.
END
