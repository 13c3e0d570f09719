#!/usr/bin/env bash
# Validates and tests examples/modules/gce in a copy. Google's provider supplies only its schema: it is never configured,
# so it needs no credentials and makes no requests.
# Usage: module.sh TERRAFORM BIN
set -euo pipefail
terraform=$1 bin=$2
root=$(cd "$(dirname "$0")/.." && pwd)

google=$(find -L "${GOOGLE_PROVIDER_DIR:-$bin/google}" -type f -name 'terraform-provider-google*' -perm -u+x -print -quit 2>/dev/null || true)
if [ -z "$google" ]; then
  cat >&2 <<END
Google's Terraform provider was not found in ${GOOGLE_PROVIDER_DIR:-$bin/google}. Install version 7:
  micromamba create --yes --prefix $bin/google --channel conda-forge 'terraform-provider-google=7'
Or set GOOGLE_PROVIDER_DIR to a directory that contains it, such as .terraform/providers of another configuration.
END
  exit 1
fi
google=$(cd "$(dirname "$google")" && pwd)/$(basename "$google")

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -r "$root/examples/modules/gce" "$work/module"

# A mirror without a fallback, so that nothing is downloaded.
platform=$("$terraform" version -json | sed -n 's/.*"platform": *"\([^"]*\)".*/\1/p')
version=$(sed -n 's/.*_v\([0-9.]*[0-9]\).*/\1/p' <<<"$(basename "$google")")
mirror() { mkdir -p "$work/mirror/$1/$platform" && ln -s "$2" "$work/mirror/$1/$platform/"; }
mirror "registry.terraform.io/hashicorp/google/${version:-7.0.0}" "$google"
mirror "registry.opentofu.org/hashicorp/google/${version:-7.0.0}" "$google"
mirror registry.terraform.io/holdfastdb/holdfast/0.3.0 "$bin/terraform-provider-holdfast"
export TF_CLI_CONFIG_FILE=$work/mirror.tfrc
printf 'provider_installation {\n  filesystem_mirror { path = "%s" }\n}\n' "$work/mirror" >"$TF_CLI_CONFIG_FILE"

"$terraform" fmt -check -diff -recursive "$work/module"
for dir in "$work/module/examples/application" "$work/module"; do
  "$terraform" -chdir="$dir" init -input=false -no-color >/dev/null
  "$terraform" -chdir="$dir" validate -no-color
done
"$terraform" -chdir="$work/module" test -no-color
