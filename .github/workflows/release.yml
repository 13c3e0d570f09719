# See contributing/releases.md.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - name: Check that make tag created the tag
        run: go run ./internal/manual pin "$GITHUB_REF_NAME" && git diff --stat --exit-code
      - run: make package ALL=1 CONSUL_IMAGE=1 IMAGE_SOURCES=1 VERSION="${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: bin/release/
          if-no-files-found: error
      - name: Rehearse the release with these files
        run: sudo env "PATH=$PATH" make test-long SUITE=packages PACKAGED=1

  # The only job with the signing key. It runs no build tool and only GitHub's own actions.
  sign:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: bin/release
      - name: Sign the checksums
        env:
          GPG_PRIVATE_KEY: ${{ secrets.GPG_PRIVATE_KEY }}
          GPG_PASSPHRASE: ${{ secrets.GPG_PASSPHRASE }}
          GPG_FINGERPRINT: ${{ vars.GPG_FINGERPRINT }}
        run: |
          printf '%s\n' "$GPG_PRIVATE_KEY" | gpg --batch --import
          scripts/sign.sh bin/release "$GPG_FINGERPRINT"
      # The Terraform Registry skips a release that GitHub marks as a prerelease (coder/terraform-provider-coder#355,
      # ClickHouse/terraform-provider-clickhouse#238), so only the version says that it is one.
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          scripts/assets.sh bin/release >assets.txt
          mapfile -t assets <assets.txt
          gh release create "$GITHUB_REF_NAME" "${assets[@]}" --draft --verify-tag --title "$GITHUB_REF_NAME" \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."

  image:
    needs: sign
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    concurrency: image # the tags in the registry decide which version is the latest
    permissions:
      contents: read
      packages: write
    outputs:
      latest: ${{ steps.push.outputs.latest }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          cache: false
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: bin/release
      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: printf '%s' "$TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
      - name: Push the images
        id: push
        shell: bash
        run: |
          make push-image IMAGE="ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/holdfast" | tee pushed.txt
          if grep -q ':latest$' pushed.txt; then latest=true; else latest=false; fi
          echo "latest=$latest" >>"$GITHUB_OUTPUT"

  # The provider registries import a release once it is no longer a draft. That cannot be undone, so it comes last.
  publish:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: write
    steps:
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          LATEST: ${{ needs.image.outputs.latest }}
        run: gh release edit "$GITHUB_REF_NAME" --draft=false --latest="$LATEST"
