name: Set up
description: Installs Go, Terraform and micromamba. The make targets install everything else.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version: 1.27.x
        check-latest: true
        cache: false # most jobs run as root, which has its own caches
    - uses: hashicorp/setup-terraform@v3
      with:
        terraform_wrapper: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    # The test machines and the image's variant consul are Debian, and mmdebstrap verifies its packages.
    - shell: bash
      run: sudo apt-get update -q && sudo apt-get install -y -q --no-install-recommends debian-archive-keyring mmdebstrap
