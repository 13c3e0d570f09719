version: "2"
run:
  build-tags: [root, programs, long]
linters:
  default: none
  enable:
    - copyloopvar
    - depguard
    - durationcheck
    - errcheck
    - errorlint
    - forcetypeassert
    - govet
    - ineffassign
    - makezero
    - misspell
    - nilerr
    - predeclared
    - staticcheck
    - unconvert
    - unparam
    - unused
    - usetesting
  settings:
    depguard:
      rules:
        main:
          deny:
            - pkg: "github.com/hashicorp/terraform-plugin-sdk/v2"
              desc: the provider is built on terraform-plugin-framework
            - pkg: "github.com/stretchr/testify"
              desc: go-cmp and plain testing
  exclusions:
    presets: [std-error-handling]
    rules:
      - path: _test\.go
        linters: [forcetypeassert, unparam]
      # age has deprecated X25519 keys. Users' backups and hosts' sealing keys have them, so they must keep working.
      - text: 'SA1019: filippo\.io/age\..*X25519.*not post-quantum'
        linters: [staticcheck]
formatters:
  enable: [gofmt]
