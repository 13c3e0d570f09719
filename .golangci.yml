version: "2"
run:
  timeout: 30m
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
formatters:
  enable: [gofmt]
