#!/usr/bin/env bash
# Prints the pattern for go test -run that selects a suite: the tests in DIR whose comment has the line
# "//holdfast:suite NAME". Prints nothing if there are none.
# With STEP, sample.sh selects among them.
# Usage: suite.sh NAME DIR [STEP]
set -euo pipefail
names=$(awk -v directive="//holdfast:suite $1" '
  $0 == directive { declared = 1 }
  declared && /^func / {
    sub(/\(.*/, "", $2)
    print $2
    declared = 0
  }
' "$2"/*_test.go)
if [ $# -gt 2 ]; then names=$("$(dirname "$0")/sample.sh" "$3" <<<"$names"); fi
if [ -n "$names" ]; then echo "^(${names//$'\n'/|})\$"; fi
