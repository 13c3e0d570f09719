// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package operations

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

var (
	only       = flag.String("sequence", "", "run only this sequence, as a failing test prints it")
	generated  = flag.Uint64("sequences", 3, "how many sequences to generate")
	sideBySide = flag.Int("side-by-side", 1, "how many sequences run concurrently")
)

// generatedSteps is the length of a generated sequence.
const generatedSteps = 6

// TestOperations runs the fixed sequences, and those of the night's sample. "list-all: kill leader" loses the lock if client
// nodes listen on port 8300, and rebuilt-unlisted is stuck if they follow a rebuilt cluster only at a configured address.
func TestOperations(t *testing.T) {
	programs := findPrograms(t)
	// Unlike t.Parallel, a group starts the sequences in order, so that no tour runs alone at the end.
	var running errgroup.Group
	running.SetLimit(*sideBySide)
	defer func() { _ = running.Wait() }() // the subtests report their failures
	// Both programs are also stuck if the machine is overloaded, so that never counts as a pass.
	run := func(name, text string, incomplete func(*testing.T, ...any)) {
		running.Go(func() error {
			t.Run(name, func(t *testing.T) {
				s, err := Parse(text)
				if err != nil {
					t.Fatal(err)
				}
				ours := compare(t, s, programs)
				if !t.Failed() && !ours.Completed() {
					incomplete(t, "neither program recovered from a step of ", s)
				}
			})
			return nil
		})
	}
	if *only != "" {
		run("given", *only, (*testing.T).Skip)
		return
	}
	for _, fixed := range Fixed {
		run(fixed.Name, fixed.Text, (*testing.T).Error)
	}
	first := sample.Read(t).Seed * *generated
	for i := range *generated {
		run(fmt.Sprint("seed-", first+i), Generate(first+i, generatedSteps).String(), (*testing.T).Skip)
	}
}

// findPrograms returns Consul and Holdfast. It skips the test unless make testoperations runs it, as root.
func findPrograms(t *testing.T) [2]program {
	t.Helper()
	if os.Getenv("HOLDFAST_TEST_CONSUL") == "" {
		t.Skip("HOLDFAST_TEST_CONSUL is not set: make testoperations runs this")
	}
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	if os.Getenv("HOLDFAST_RELEASED_BINARY") == "" {
		t.Skip("HOLDFAST_RELEASED_BINARY is not set: make testoperations builds it in a clone that has the latest release")
	}
	link := func(name string) string {
		path, err := exec.LookPath(name)
		if err != nil {
			t.Fatal(err)
		}
		link := filepath.Join(t.TempDir(), "consul")
		if err := os.Symlink(path, link); err != nil {
			t.Fatal(err)
		}
		return link
	}
	return [2]program{
		{name: "Consul", current: link("consul"), old: link("consul")},
		{name: "Holdfast", current: link(os.Getenv("HOLDFAST_BINARY")), old: link(os.Getenv("HOLDFAST_RELEASED_BINARY")), holdfast: true},
	}
}

// compare runs a sequence with both programs side by side, and judges the runs. It returns that of Holdfast.
func compare(t *testing.T, s Sequence, programs [2]program) Run {
	t.Helper()
	t.Log(s)
	ca := testca.New(t, "operations")
	certs := certificates{server: ca.Issue("server.dc1.consul", "localhost"), client: ca.Issue("client.dc1.consul", "localhost")}
	var runners [2]*runner
	for i, p := range programs {
		at, err := newSite(p, s, certs, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		defer at.close()
		runners[i] = &runner{site: at, logf: t.Logf}
	}
	var runs [2]Run
	var running sync.WaitGroup
	for i, r := range runners {
		running.Go(func() { runs[i] = r.run(t.Context(), s) })
	}
	running.Wait()
	violations := Judge(s, runs[0], runs[1])
	if len(violations) == 0 {
		return runs[1]
	}
	t.Errorf("%s\nto repeat: make testoperations SEQUENCE='%s'", strings.Join(violations, "\n"), s)
	for _, r := range runners {
		keepLogs(t, r.site)
	}
	return runs[1]
}

// keepLogs copies the logs of a site's nodes to the directory HOLDFAST_FAULT_LOGS, if that is set.
func keepLogs(t *testing.T, s *site) {
	t.Helper()
	dir := os.Getenv("HOLDFAST_FAULT_LOGS")
	if dir == "" {
		return
	}
	prefix := filepath.Join(dir, strings.ToLower("operations-"+filepath.Base(t.Name())+"-"+s.name+"-"))
	logs, err := filepath.Glob(filepath.Join(s.dir, "*.log"))
	if err != nil {
		t.Fatal(err)
	}
	for _, log := range logs {
		text, err := os.ReadFile(log)
		if err == nil {
			err = os.WriteFile(prefix+filepath.Base(log), text, 0o600)
		}
		if err != nil {
			t.Error(err)
		}
	}
	t.Logf("the logs of %s are in %s*.log", s.name, prefix)
}
