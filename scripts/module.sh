#!/usr/bin/env bash
# Validates and tests the modules in examples/modules, in a copy. The clouds' providers supply only their schemas: they are
# never configured, so they need no credentials and make no requests.
#
# terraform init installs them into BIN/providers, from the registry or the mirrors of your CLI configuration. If that
# fails, micromamba installs them from conda-forge into BIN/tools. If PROVIDER_DIR is set, they are taken from that
# directory instead, and nothing is downloaded.
# Usage: module.sh TERRAFORM BIN [MODULE...]
set -euo pipefail
terraform=$1 bin=$2
shift 2
root=$(cd "$(dirname "$0")/.." && pwd)
export CHECKPOINT_DISABLE=1

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
platform=$("$terraform" version -json | sed -n 's/.*"platform": *"\([^"]*\)".*/\1/p')

# The modules use a mirror without a fallback, because Holdfast's provider is a local build.
printf 'provider_installation {\n  filesystem_mirror { path = "%s" }\n}\n' "$work/mirror" >"$work/mirror.tfrc"
# Usage: mirror NAMESPACE/TYPE/VERSION FILE. A source without a host means another registry to Terraform than to OpenTofu.
mirror() {
  local host
  for host in registry.terraform.io registry.opentofu.org; do
    mkdir -p "$work/mirror/$host/$1/$platform"
    ln -sf "$2" "$work/mirror/$host/$1/$platform/"
  done
}
offline() { TF_CLI_CONFIG_FILE=$work/mirror.tfrc TF_PLUGIN_CACHE_DIR='' "$terraform" "$@" -no-color; }
mirror holdfastdb/holdfast/0.7.0 "$bin/terraform-provider-holdfast"

# Prints the version of a provider that is installed from conda-forge. It must satisfy the module's constraint.
pinned() {
  case $1 in
    aws) echo 6.46.0 ;;
    azurerm) echo 4.74.0 ;;
    google) echo 7.33.0 ;;
  esac
}

# Adds the cloud's provider that a module requires to the mirror.
add_provider() {
  local versions=$root/examples/modules/$1/versions.tf name constraint dir file version
  name=$(sed -n 's|^ *source *= "hashicorp/\(.*\)"|\1|p' "$versions")
  constraint=$(sed -n '/"hashicorp\//,/}/s/^ *version *= "\(.*\)"/\1/p' "$versions")
  dir=${PROVIDER_DIR:-}
  [ "$name" != google ] || dir=${GOOGLE_PROVIDER_DIR:-$dir}
  if [ -z "$dir" ]; then
    dir=$bin/providers/$name
    mkdir -p "$dir"
    printf 'terraform {\n  required_providers {\n    %s = { source = "hashicorp/%s", version = "%s" }\n  }\n}\n' "$name" "$name" "$constraint" >"$dir/main.tf"
    if ! "$terraform" -chdir="$dir" init -input=false -no-color >/dev/null; then
      echo "terraform init could not install hashicorp/$name. Trying conda-forge." >&2
      if ! file=$("$root/scripts/tool.sh" "$bin/tools" "terraform-provider-$name" "$(pinned "$name")"); then
        echo "hashicorp/$name could not be installed. Delete $dir and try again, or set PROVIDER_DIR to a directory that contains version $constraint." >&2
        exit 1
      fi
      dir=$(dirname "$file")
    fi
  fi
  file=$(find -L "$dir" -type f -name "terraform-provider-${name}_v*" -perm -u+x -print -quit 2>/dev/null || true)
  if [ -z "$file" ]; then
    echo "$dir does not contain terraform-provider-${name}_vVERSION. Add version $constraint, or unset the variable to download it." >&2
    exit 1
  fi
  file=$(cd "$(dirname "$file")" && pwd)/$(basename "$file")
  version=$(sed -n 's/.*_v\([0-9.]*[0-9]\).*/\1/p' <<<"$(basename "$file")")
  mirror "hashicorp/$name/$version" "$file"
  echo "examples/modules/$1, with hashicorp/$name $version:"
}

[ $# -gt 0 ] || set -- gce gce-clients aws azure
cp -r "$root/examples/modules/." "$work" # an example may use another module
for module in "$@"; do
  add_provider "$module"
  "$terraform" fmt -check -diff -recursive "$work/$module"
  # Validating an example also validates the module.
  for example in "$work/$module"/examples/*; do
    if [ "$module" = gce ]; then # the reader of the guide creates these files
      touch "$example/operators.pub"
      openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=app -keyout "$example/app.key" -out "$example/app.csr" 2>/dev/null
    fi
    offline -chdir="$example" init -input=false >/dev/null
    offline -chdir="$example" validate
  done
  offline -chdir="$work/$module" init -input=false >/dev/null
  offline -chdir="$work/$module" test
done
