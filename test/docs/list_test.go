// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/page"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// notRun has the blocks that no test of this package runs, and why.
var notRun = map[ref]string{
	{"README.md", "git clone"}:                          "clones from GitHub, and make test would run this test again",
	{guide("tutorial"), "make build"}:                   "make test-long SUITE=docs builds, and newShell sets PATH and an empty directory",
	{releaseFiles, "gpg --verify"}:                      "needs release files: packages.TestSignature and TestRegistryRules",
	{releaseFiles, "mirror="}:                           "needs release files: packages.TestCluster",
	{releaseFiles, "apt install"}:                       "needs release files and root: packages.TestDeb and TestRPM",
	{releaseFiles, "go install"}:                        "compiles both binaries: packages.TestInstallFromGit",
	{releaseFiles, "insteadOf"}:                         "compiles both binaries: packages.TestInstallFromGit",
	{guide("install"), "git clone"}:                     "compiles both binaries: packages.TestInstallFromGit",
	{guide("containers"), "docker run"}:                 "needs Docker and a registry: packages.TestRehearsal uses Podman",
	{guide("containers"), "docker load"}:                "needs Docker: image.TestDefaultCommand uses Podman",
	{"examples/compose/README.md", "./setup.sh"}:        "needs Docker: image.TestCompose uses Podman",
	{"examples/compose/README.md", "volume rm"}:         "needs Docker",
	{guide("access"), "holdfast console"}:               "needs Google Cloud: gce.TestGuide runs the runbook's form of it in the emulator",
	{"examples/ssh/README.md", "make build"}:            "needs dedicated hosts: vm.TestCluster",
	{"examples/gce/README.md", "gcloud auth"}:           "needs Google Cloud: gce.TestLife uses the emulator",
	{guide("gce"), "openssl req"}:                       followedInEmulator,
	{guide("gce"), "gcloud services"}:                   followedInEmulator,
	{guide("gce"), "terraform plan"}:                    followedInEmulator,
	{guide("gce"), "curl --cacert"}:                     followedInEmulator,
	{guide("pipeline"), "terraform test"}:               pipelineInEmulator,
	{guide("pipeline"), ">canary.auto"}:                 pipelineInEmulator,
	{guide("pipeline"), "HOLDFAST_READ_ONLY"}:           pipelineInEmulator,
	{guide("pipeline"), ">restarts.auto"}:               pipelineInEmulator,
	{guide("pipeline"), "terraform apply"}:              pipelineInEmulator,
	{guide("pipeline"), "rm canary"}:                    pipelineInEmulator,
	{guide("pipeline"), "snapshot backup"}:              pipelineInEmulator,
	{guide("pipeline"), "snapshot fetch"}:               pipelineInEmulator,
	{guide("pipeline"), "check.sh"}:                     pipelineInEmulator,
	{gceAccess, "gcloud compute os-login"}:              "needs Google Cloud's OS Login",
	{gceAccess, "gcloud kms"}:                           "needs Google Cloud's Key Management Service",
	{"examples/modules/aws/README.md", "-replace="}:     "needs AWS: gce.TestForeignMachines replaces machines over SSH",
	{"examples/modules/azure/README.md", "-replace="}:   "needs Azure: gce.TestForeignMachines replaces machines over SSH",
	{"examples/packer/README.md", "packer build"}:       "needs Google Cloud: gce.TestAutoscaledClients uses the emulator",
	{guide("nomad"), "nomad setup consul"}:              "needs a Nomad cluster: consul.TestNomad",
	{guide("migrate-from-consul"), "cp -r"}:             needsConsulNodes,
	{guide("migrate-from-consul"), "holdfast validate"}: needsConsulNodes,
	{guide("migrate-from-consul"), "-server=false"}:     needsConsulNodes,
	{guide("migrate-from-consul"), "migrate -prepare"}:  needsFleet,
	{guide("migrate-from-consul"), "holdfast redirect"}: needsFleet,
	{guide("migrate-from-consul"), "-status"}:           needsFleet,
	{guide("migrate-from-consul"), "-switch\n"}:         needsFleet,
	{guide("migrate-from-consul"), "-switch -reverse"}:  needsFleet,
	{guide("migrate-from-consul"), "-finalize"}:         needsFleet,
	{console, "export-pkcs12"}:                          "needs root on a dedicated host: certs.TestExportPKCS12",
	{guide("own-ca"), "tls authority"}:                  "the script auto_encrypt.txtar of the command line runs it",
	{guide("tls"), "tls revoke web-7"}:                  "the scripts acl.txtar and tls.txtar of the command line run it",
}

// These pages of the reference have commands.
const (
	releaseFiles = "docs/reference/release-files.md"
	gceAccess    = "docs/reference/gce-access.md"
	console      = "docs/reference/console.md"
)

const followedInEmulator = "needs Google Cloud: gce.TestGuide runs it in the emulator"

const pipelineInEmulator = "needs Google Cloud: gce.TestPipelineGuide runs it in the emulator"

const needsConsulNodes = "needs the machines of a Consul cluster: consul.TestMigrationGuide"

const needsFleet = "needs root and the machines of a Consul cluster: move.TestMove"

// omitted lists the commands that are skipped in blocks that otherwise run. It maps a command's prefix to the reason.
var omitted = map[string]string{
	"systemctl ":             "needs root on a dedicated host",
	"sudo systemctl ":        "needs root on a dedicated host",
	"sudo useradd ":          "needs root on a dedicated host",
	"sudo journalctl ":       "needs root on a dedicated host",
	"promtool check config ": "monitoring.TestPromtool runs it",
	"curl -s -H 'Content-Type: application/json' -d \"{\\\"dashboard": "needs Grafana",
}

func isOmitted(command string) bool {
	for beginning := range omitted {
		if strings.HasPrefix(command, beginning) {
			return true
		}
	}
	return false
}

var (
	declared []ref    // by toRun
	followed sync.Map // the refs that a test has run
)

// toRun declares a block that a test runs. TestMain checks that one does.
func toRun(page, text string) ref {
	declared = append(declared, ref{page, text})
	return ref{page, text}
}

func enabled() bool { return tier.Has(tier.Programs) && tier.Has(tier.Long) }

func TestMain(m *testing.M) {
	code := m.Run()
	if all := flag.Lookup("test.run").Value.String()+flag.Lookup("test.skip").Value.String() == ""; all && enabled() && code == 0 {
		for _, r := range declared {
			if _, ok := followed.Load(r); !ok {
				fmt.Printf("FAIL: %s: no test ran the block with %q\n", r.page, r.text)
				code = 1
			}
		}
	}
	os.Exit(code)
}

// pages returns the README, the guides, the examples' READMEs and the pages of the reference that have commands.
func pages(t *testing.T) []string {
	t.Helper()
	tree := os.DirFS(root)
	all, err := fs.Glob(tree, guide("*"))
	if err != nil {
		t.Fatal(err)
	}
	err = fs.WalkDir(tree, "examples", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && strings.HasPrefix(e.Name(), "."): // such as .terraform
			return fs.SkipDir
		case e.Name() == "README.md":
			all = append(all, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return append(all, "README.md", releaseFiles, gceAccess, console)
}

func TestEveryBlockIsListed(t *testing.T) {
	listed := map[string]int{}
	for _, r := range slices.AppendSeq(slices.Clone(declared), maps.Keys(notRun)) {
		listed[fmt.Sprint(r.page, ":", r.find(t).Line)]++
	}
	for _, name := range pages(t) {
		for _, b := range page.Blocks(readFile(t, filepath.Join(root, name))) {
			if place := fmt.Sprint(name, ":", b.Line); len(b.Commands()) > 0 && listed[place] != 1 {
				t.Errorf("%s is listed %d times, want once: run it in a test of this package, or add it to notRun with a reason", place, listed[place])
			}
		}
	}
}
