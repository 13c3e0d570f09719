#!/usr/bin/env bash
# Prints the pattern for go test -run that selects a suite: the tests in DIR whose comment has the line
# "//holdfast:suite NAME". Prints nothing if there are none.
# Usage: suite.sh NAME DIR
set -euo pipefail
awk -v directive="//holdfast:suite $1" '
  $0 == directive { declared = 1 }
  declared && /^func / {
    sub(/\(.*/, "", $2)
    names = names (names ? "|" : "") $2
    declared = 0
  }
  END { if (names) print "^(" names ")$" }
' "$2"/*_test.go
