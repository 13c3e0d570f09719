// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

var (
	applyFile         = toRun(guide("without-terraform"), "cat cluster.hcl")
	applyInScript     = toRun(guide("without-terraform"), "-detailed-exitcode")
	checkForDrift     = toRun(guide("drift"), "-var require_healthy")
	createObserverKey = toRun(guide("drift"), "ssh-keygen")
	applyApplication  = toRun("examples/application/README.md", "-chdir=team")
)

func TestClusterFile(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	_, file, _ := strings.Cut(applyFile.find(t).Text, "cat cluster.hcl\n")
	file, _, _ = strings.Cut(file, "$ ")
	s.write("cluster.hcl", file)
	t.Cleanup(func() {
		s.write("cluster.hcl", file+"deletion_protection = false\n")
		s.run("holdfast cluster apply -auto-approve cluster.hcl")
		s.answer = clusterName
		s.run("holdfast cluster destroy cluster.hcl && test ! -e orders")
	})
	s.answer = "yes"
	endpoint := capture(t, s.follow(applyFile), `http://127\.[\d.]+:8500`)
	s.run("holdfast kv put -http-addr " + endpoint + " greeting hello")
	s.follow(applyInScript)
}

// terraformShell returns a shell in a copy of an example. Its terraform installs only the built provider, from a local mirror.
func terraformShell(t *testing.T, example string) *shell {
	t.Helper()
	s := newShell(t, "openssl")
	s.answer = "yes"
	s.copyExample(example)
	mirror := t.TempDir()
	for _, registry := range []string{"registry.terraform.io", "registry.opentofu.org"} {
		dir := filepath.Join(mirror, registry, "holdfastdb/holdfast/0.2.0", runtime.GOOS+"_"+runtime.GOARCH)
		s.run(fmt.Sprintf(`mkdir -p %[1]s && ln -s "$(command -v terraform-provider-holdfast)" %[1]s`, dir))
	}
	s.write("mirror.tfrc", fmt.Sprintf("provider_installation {\n  filesystem_mirror { path = %q }\n}\n", mirror))
	s.run("export TF_CLI_CONFIG_FILE=$PWD/mirror.tfrc TF_CLI_ARGS=-no-color")
	return s
}

func TestApplication(t *testing.T) {
	t.Parallel()
	s := terraformShell(t, "application")
	t.Cleanup(func() { s.run("terraform -chdir=platform destroy") })
	s.follow(applyApplication)
	s.expect(`terraform -chdir=team output -json config | jq -r '.[]'`, "250")
	s.run("terraform -chdir=team destroy")
}

func TestDriftCheck(t *testing.T) {
	t.Parallel()
	s := terraformShell(t, "drift-check")
	s.run("export TF_VAR_directory=$PWD/data && terraform init")
	t.Cleanup(func() { s.run("terraform destroy") })
	s.run("terraform apply")
	s.follow(createObserverKey)
	s.run("chmod +x check.sh")
	s.follow(checkForDrift)

	s.run("curl -sSf -X POST --unix-socket data/nodes/c/agent.sock http://agent/v1/engine/stop")
	for _, command := range s.commands(checkForDrift) {
		s.fails(command)
	}
}
