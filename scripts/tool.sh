#!/usr/bin/env bash
# Prints the path of a tool: the one on PATH, or else the pinned version, which micromamba
# installs into the directory once. PACKAGE is conda-forge's name for it, if that differs.
# With -pinned, it ignores PATH.
# usage: tool.sh DIRECTORY [-pinned] NAME VERSION [PACKAGE]
set -eu
directory=$1 pinned=
shift
if [ "$1" = -pinned ]; then
  pinned=1
  shift
fi
name=$1 version=$2 package=${3:-$1}
prefix=$directory/$name-$version

# installed prints the path of the tool in the prefix. A Terraform provider is not in bin.
installed() {
  for path in "$prefix/bin/$name" "$prefix"/plugins/*/*/*/"$version"/*/"${name}_v$version"; do
    if [ -x "$path" ]; then echo "$path" && return; fi
  done
  return 1
}

if [ -z "$pinned" ] && command -v "$name"; then exit; fi
# Suites that run side by side take turns.
if command -v flock >/dev/null; then exec 9<"$0" && flock 9; fi
if ! installed >/dev/null; then
  if ! command -v micromamba >/dev/null; then
    if [ -n "$pinned" ]; then
      echo "The tests need $name $version, which micromamba installs from conda-forge. Install micromamba, or see contributing/testing.md to use another $name." >&2
      exit 1
    fi
    echo "$name is not on PATH, and neither is micromamba, which would install it from conda-forge." >&2
    echo "Install $name (the tests use version $version) or micromamba, and run this again." >&2
    exit 1
  fi
  echo "Installing $name $version into $prefix" >&2
  rm -rf "$prefix"
  micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "$package==$version" >&2
fi
installed
