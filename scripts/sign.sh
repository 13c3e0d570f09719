#!/usr/bin/env bash
# Signs the checksum file of a release as the Terraform Registry requires: a detached, binary OpenPGP
# signature. If the key has a passphrase, gpg prompts for it, or GPG_PASSPHRASE supplies it.
# usage: sign.sh DIRECTORY KEY
set -eu -o pipefail
key=${2:-}
if [ -z "$key" ]; then
  echo "No signing key is specified. Run make sign KEY=FINGERPRINT." >&2
  exit 1
fi
sums=("$1"/terraform-provider-holdfast_*_SHA256SUMS)
if [ ${#sums[@]} != 1 ] || [ ! -f "${sums[0]}" ]; then
  echo "$1 must contain the checksum file of exactly one release. Run make package first." >&2
  exit 1
fi
(cd "$1" && sha256sum --check --strict --quiet) <"${sums[0]}"

sign=(--yes --no-armor --local-user "$key" --output "${sums[0]}.sig" --detach-sign "${sums[0]}")
if [ -n "${GPG_PASSPHRASE:-}" ]; then
  printf '%s' "$GPG_PASSPHRASE" | gpg --batch --pinentry-mode loopback --passphrase-fd 0 "${sign[@]}"
else
  gpg "${sign[@]}"
fi
