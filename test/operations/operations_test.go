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
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

var (
	only       = flag.String("sequence", "", "run only this sequence, as a failing test prints it")
	generated  = flag.Uint64("sequences", 3, "how many sequences to generate")
	withConsul = flag.Bool("consul", true, "also compare with the consul on PATH")
	sideBySide = flag.Int("side-by-side", 1, "how many sequences run concurrently")
)

// generatedSteps is the length of a generated sequence.
const generatedSteps = 6

// TestOperations runs the fixed sequences, and generated ones. A sample has one of them. "list-all: kill leader" loses the
// lock if client nodes listen on port 8300, and rebuilt-unlisted is stuck if they follow a rebuilt cluster only at a
// configured address. zone-reboots is stuck if a server loses its vote during a reboot, as in 0.6.0.
func TestOperations(t *testing.T) {
	programs := findPrograms(t)
	// Unlike t.Parallel, a group starts the sequences in order, so that no tour runs alone at the end.
	var running errgroup.Group
	running.SetLimit(*sideBySide)
	defer func() { _ = running.Wait() }() // the subtests report their failures
	// All programs are also stuck if the machine is overloaded, so that never counts as a pass.
	run := func(name, text string, incomplete func(*testing.T, ...any)) {
		running.Go(func() error {
			t.Run(name, func(t *testing.T) {
				s, err := Parse(text)
				if err != nil {
					t.Fatal(err)
				}
				ours := compare(t, s, programs)
				if !t.Failed() && !ours.Completed() {
					incomplete(t, "no program recovered from a step of ", s)
				}
			})
			return nil
		})
	}
	if *only != "" {
		run("given", *only, (*testing.T).Skip)
		return
	}
	sweep := sample.Read(t)
	var sequences []func()
	for _, fixed := range Fixed {
		sequences = append(sequences, func() { run(fixed.Name, fixed.Text, (*testing.T).Error) })
	}
	first := sweep.Seed * *generated
	for seed := first; seed < first+*generated; seed++ {
		sequences = append(sequences, func() { run(fmt.Sprint("seed-", seed), Generate(seed, generatedSteps).String(), (*testing.T).Skip) })
	}
	for _, start := range sample.Draw(sweep, 1, sequences) {
		start()
	}
}

// findPrograms returns the references, and last the Holdfast under test. Consul is among them unless -consul=false.
func findPrograms(t *testing.T) (programs []program) {
	t.Helper()
	tier.Need(t, tier.Root, tier.Programs, tier.Long)
	if os.Getenv("HOLDFAST_RELEASED_BINARY") == "" {
		t.Skip("HOLDFAST_RELEASED_BINARY is not set: make test-long builds it in a clone that has the latest release")
	}
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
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
	if *withConsul {
		consul := link("consul")
		programs = append(programs, program{name: "Consul", current: consul, old: consul})
	}
	released := link(os.Getenv("HOLDFAST_RELEASED_BINARY"))
	return append(programs,
		program{name: "the release", current: released, old: released, holdfast: true},
		program{name: "Holdfast", current: link(os.Getenv("HOLDFAST_BINARY")), old: released, holdfast: true, subject: true},
	)
}

// compare runs a sequence with all programs side by side, and judges the last one. It returns that run.
func compare(t *testing.T, s Sequence, programs []program) Run {
	t.Helper()
	t.Log(s)
	ca := testca.New(t, "operations")
	certs := certificates{server: ca.Issue("server.dc1.consul", "localhost"), client: ca.Issue("client.dc1.consul", "localhost")}
	runners := make([]*runner, len(programs))
	for i, p := range programs {
		at, err := newSite(p, s, certs, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		defer at.close()
		runners[i] = &runner{site: at, logf: t.Logf}
	}
	runs := make([]Reference, len(runners))
	var running sync.WaitGroup
	for i, r := range runners {
		running.Go(func() { runs[i] = Reference{Name: r.name, Run: r.run(t.Context(), s)} })
	}
	running.Wait()
	references, ours := runs[:len(runs)-1], runs[len(runs)-1].Run
	violations := Judge(s, references, ours)
	if len(violations) == 0 {
		return ours
	}
	t.Errorf("%s\nto repeat: make test-long SUITE=operations ARGS=\"-sequence '%s'\"", strings.Join(violations, "\n"), s)
	for _, r := range runners {
		keepLogs(t, r.site)
	}
	return ours
}

// keepLogs copies the logs of a site's nodes to the test's artifacts.
func keepLogs(t *testing.T, s *site) {
	t.Helper()
	dir := t.ArtifactDir()
	prefix := filepath.Join(dir, strings.ToLower("operations-"+filepath.Base(t.Name())+"-"+strings.TrimPrefix(s.name, "the ")+"-"))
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
