#!/usr/bin/env bash
# Tags a release. The provider registries read the guides from the tag, and have none of
# the other files that those link to. The tag is therefore a child of HEAD in which such
# links lead to GitHub. No branch and no file of the checkout changes.
# usage: tag.sh TAG
set -eu
tag=$1
if [[ ! $tag =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$ || $tag == *-dev ]]; then
  echo "$tag is not the tag of a release: run make tag VERSION=1.2.3" >&2
  exit 1
fi

work=$(mktemp -d)
git worktree add --quiet --detach "$work"
trap 'git worktree remove --force "$work"' EXIT
"${GO:-go}" -C "$work" run ./internal/manual pin "$tag"
git -C "$work" commit --quiet --all --message "Link the guides to $tag"
git -C "$work" tag "$tag"
echo "To publish the release: git push origin $tag"
