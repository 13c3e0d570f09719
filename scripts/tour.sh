#!/usr/bin/env bash
# Prints the output that make run shows after the apply: a table of the cluster, and
# a key that is written through one node and read from another.
# usage: tour.sh TERRAFORM EXAMPLE HOLDFAST
set -eu
terraform=$1 example=$2 holdfast=$3

# {"a":"http://127.0.x.1:8500", …} → one URL per line, in node order.
mapfile -t urls < <("$terraform" -chdir="$example" output -json endpoints | grep -oE 'http://[0-9.:]+')
[ ${#urls[@]} -gt 0 ] || { echo "the example has no endpoints: check that the apply succeeded" >&2; exit 1; }
first=${urls[0]} last=${urls[${#urls[@]}-1]}

# Every line fits in 100 columns, and in a narrower terminal the status adapts.
width=100
[ ! -t 1 ] || width=0

echo
"$holdfast" status -http-addr "$first" -width $width
echo
echo "\$ bin/holdfast kv put -http-addr $first hello 'written through the first node'"
"$holdfast" kv put -http-addr "$first" hello 'written through the first node'
echo "\$ bin/holdfast kv get -http-addr $last hello"
"$holdfast" kv get -http-addr "$last" hello
cat <<END

The cluster is running. Its console is at $first/ui. Next, try:
  curl '$first/v1/kv/hello?raw'
  export HOLDFAST_HTTP_ADDR=$first; bin/holdfast status
  make plan    # compare the cluster with its configuration
  make stop    # destroy it
END
