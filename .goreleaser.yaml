# The archives and packages of a release. Run `make package`: scripts/package.sh sets the environment
# variables and generates the files in bin/package/files. See contributing/releases.md.
version: 2
project_name: terraform-provider-holdfast
dist: bin/package/dist

snapshot:
  version_template: "{{ .Env.VERSION }}"

# One entry per platform, because `skip` accepts a template and `targets` does not.
builds:
  - &provider
    id: provider-linux-amd64
    targets: [linux_amd64]
    skip: '{{ not (contains .Env.PLATFORMS "linux_amd64") }}'
    binary: "{{ .ProjectName }}_v{{ .Version }}"
    env: [CGO_ENABLED=0]
    flags: [-trimpath]
    ldflags: ["-s -w -X main.version={{ .Version }} -X github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build.stamp=holdfast-version:{{ .Version }};"]
    mod_timestamp: "{{ .Env.SOURCE_DATE_EPOCH }}"
  - <<: *provider
    id: provider-linux-arm64
    targets: [linux_arm64]
    skip: '{{ not (contains .Env.PLATFORMS "linux_arm64") }}'
  - <<: *provider
    id: provider-darwin-amd64
    targets: [darwin_amd64]
    skip: '{{ not (contains .Env.PLATFORMS "darwin_amd64") }}'
  - <<: *provider
    id: provider-darwin-arm64
    targets: [darwin_arm64]
    skip: '{{ not (contains .Env.PLATFORMS "darwin_arm64") }}'
  - <<: *provider
    id: provider-freebsd-amd64
    targets: [freebsd_amd64]
    skip: '{{ not (contains .Env.PLATFORMS "freebsd_amd64") }}'
  - <<: *provider
    id: provider-freebsd-arm64
    targets: [freebsd_arm64]
    skip: '{{ not (contains .Env.PLATFORMS "freebsd_arm64") }}'
  - <<: *provider
    id: provider-windows-amd64
    targets: [windows_amd64]
    skip: '{{ not (contains .Env.PLATFORMS "windows_amd64") }}'

  # The provider's archive for any system other than Linux also contains this binary.
  - &holdfast
    <<: *provider
    id: holdfast-amd64
    targets: [linux_amd64]
    skip: '{{ eq .Env.PLATFORMS "linux_arm64" }}'
    main: ./cmd/holdfast
    binary: holdfast
    hooks:
      post:
        - bin/package/image -name holdfast-{{ .Version }}-linux-{{ .Arch }}-image.tar
          -version {{ .Version }} -binary "{{ .Path }}" -out bin/package/dist LICENSE bin/package/files/THIRD_PARTY_LICENSES
        - scripts/consul-image.sh {{ .Arch }} bin/package/image -name holdfast-{{ .Version }}-linux-{{ .Arch }}-consul-image.tar
          -version {{ .Version }} -binary "{{ .Path }}" -out bin/package/dist LICENSE bin/package/files/THIRD_PARTY_LICENSES
  - <<: *holdfast
    id: holdfast-arm64
    targets: [linux_arm64]
    skip: '{{ not (contains .Env.PLATFORMS "linux_arm64") }}'

  # The command line, the development server and client nodes. These have no container image.
  - &workstation
    <<: *provider
    id: holdfast-darwin-amd64
    targets: [darwin_amd64]
    skip: '{{ not (contains .Env.PLATFORMS "darwin_amd64") }}'
    main: ./cmd/holdfast
    binary: holdfast
  - <<: *workstation
    id: holdfast-darwin-arm64
    targets: [darwin_arm64]
    skip: '{{ not (contains .Env.PLATFORMS "darwin_arm64") }}'
  - <<: *workstation
    id: holdfast-windows-amd64
    targets: [windows_amd64]
    skip: '{{ not (contains .Env.PLATFORMS "windows_amd64") }}'

archives:
  # The Terraform Registry prescribes the names of this archive and of the provider in it.
  - id: provider
    ids:
      - provider-linux-amd64
      - provider-linux-arm64
      - provider-darwin-amd64
      - provider-darwin-arm64
      - provider-freebsd-amd64
      - provider-freebsd-arm64
      - provider-windows-amd64
    formats: [zip]
    name_template: "{{ .ProjectName }}_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    builds_info: &executable {mode: 0755, owner: root, group: root}
    files:
      - src: 'bin/package/dist/holdfast-{{ if eq .Os "linux" }}{{ .Arch }}{{ else }}amd64{{ end }}_*/holdfast'
        strip_parent: true
        info: *executable
      - &license
        src: LICENSE
        info: &text {mode: 0644, owner: root, group: root, mtime: "{{ .Env.DATE }}"}
      - &third-party-licenses
        src: bin/package/files/THIRD_PARTY_LICENSES
        strip_parent: true
        info: *text
  # A registry may take any file with _OS_ARCH in its name for the provider, so the other archives have hyphens.
  - id: holdfast
    ids: [holdfast-amd64, holdfast-arm64, holdfast-darwin-amd64, holdfast-darwin-arm64, holdfast-windows-amd64]
    formats: [tar.gz]
    format_overrides: [{goos: windows, formats: [zip]}]
    name_template: "holdfast-{{ .Version }}-{{ .Os }}-{{ .Arch }}"
    builds_info: *executable
    files: [*license, *third-party-licenses]

nfpms:
  - ids: [holdfast-amd64, holdfast-arm64]
    formats: [deb, rpm]
    package_name: holdfast
    file_name_template: "holdfast_{{ .Version }}_{{ .Arch }}"
    section: database
    maintainer: The Holdfast Authors
    homepage: https://github.com/holdfastdb/terraform-provider-holdfast
    license: MPL-2.0
    description: |
      Replicated key-value store that keeps accepting writes while a disk hangs
      Engine, host agent and command line in one program. A machine becomes a node by
      "holdfast agent install", "holdfast provision" or Terraform.
    recommends: [e2fsprogs, xfsprogs]
    mtime: "{{ .Env.DATE }}"
    rpm:
      buildhost: localhost # the real name would make the package differ between machines
    scripts:
      postinstall: internal/packaging/postinstall.sh
      preremove: internal/packaging/preremove.sh
    contents:
      - {src: bin/package/files/etc/systemd/system/holdfast-agent.service, dst: /usr/lib/systemd/system/holdfast-agent.service}
      - {src: bin/package/files/etc/sysusers.d/holdfast.conf, dst: /usr/lib/sysusers.d/holdfast.conf}
      - {src: bin/package/files/etc/tmpfiles.d/holdfast.conf, dst: /usr/lib/tmpfiles.d/holdfast.conf}
      - {src: bin/package/files/holdfast.1.gz, dst: /usr/share/man/man1/holdfast.1.gz}
      - {src: bin/package/files/holdfast.bash, dst: /usr/share/bash-completion/completions/holdfast}
      - {src: bin/package/files/holdfast.fish, dst: /usr/share/fish/vendor_completions.d/holdfast.fish}
      - {packager: deb, src: bin/package/files/holdfast.zsh, dst: /usr/share/zsh/vendor-completions/_holdfast}
      - {packager: rpm, src: bin/package/files/holdfast.zsh, dst: /usr/share/zsh/site-functions/_holdfast}
      - {packager: deb, src: LICENSE, dst: /usr/share/doc/holdfast/copyright, file_info: {mode: 0644}}
      - {packager: rpm, src: LICENSE, dst: /usr/share/licenses/holdfast/LICENSE, file_info: {mode: 0644}}
      - {packager: deb, src: bin/package/files/THIRD_PARTY_LICENSES, dst: /usr/share/doc/holdfast/THIRD_PARTY_LICENSES}
      - {packager: rpm, src: bin/package/files/THIRD_PARTY_LICENSES, dst: /usr/share/licenses/holdfast/THIRD_PARTY_LICENSES}

# scripts/package.sh divides this list into the two checksum files of a release.
checksum:
  name_template: checksums.txt
  extra_files:
    - glob: bin/package/dist/*.tar
    - glob: terraform-registry-manifest.json
      name_template: "{{ .ProjectName }}_{{ .Version }}_manifest.json"

# Signing and publishing are separate steps, so that the build never has access to the key.
release:
  disable: true
changelog:
  disable: true
