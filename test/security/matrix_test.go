// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package security

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

var (
	only       = flag.String("cell", "", `run only this cell, as a failing test prints it, or "fixed", or "all"`)
	sideBySide = flag.Int("side-by-side", 1, "how many cells run concurrently")
)

// programs are the paths of Consul and of Holdfast. Both end in "consul".
type programs struct {
	consul, holdfast string
	// old means that Consul has no tls block yet.
	old bool
}

// TestMatrix runs the cells with both programs. It fails in most of them if the profile refuses imperfect TLS, in those with
// gossip-key if the server port ignores that key, and in those with auto-encrypt if servers need the key of the CA.
func TestMatrix(t *testing.T) {
	p := findPrograms(t)
	cells := selectCells(t)
	var mu sync.Mutex
	var excused []string
	var judged int
	var running errgroup.Group
	running.SetLimit(*sideBySide)
	for _, c := range cells {
		running.Go(func() error {
			t.Run(c.String(), func(t *testing.T) {
				verdict := compare(t, c, p)
				mu.Lock()
				defer mu.Unlock()
				excused = append(excused, verdict.Excused...)
				judged++
			})
			return nil
		})
	}
	_ = running.Wait()                          // the subtests report their failures
	if judged < len(cells) || len(cells) == 1 { // only the fixed cells together meet every difference
		return
	}
	for _, d := range Differences {
		if !slices.Contains(excused, d.Row) {
			t.Errorf("no cell has shown the difference %q: delete it, or add its cell to Fixed", d.Row)
		}
	}
}

func selectCells(t *testing.T) []Cell {
	t.Helper()
	switch *only {
	case "":
		return Covering(sample.Read(t).Seed)
	case "fixed":
		return Fixed
	case "all":
		return All()
	}
	c, err := Parse(*only)
	if err != nil {
		t.Fatal(err)
	}
	return []Cell{c}
}

var beforeTLSBlock = regexp.MustCompile(`^Consul v1\.(\d|1[01])\.`)

// findPrograms skips the test unless it has all three build tags, and runs as root.
func findPrograms(t *testing.T) programs {
	t.Helper()
	tier.Need(t, tier.Root, tier.Programs, tier.Long)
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
	p := programs{consul: link("consul"), holdfast: link(os.Getenv("HOLDFAST_BINARY"))}
	cmd := exec.CommandContext(t.Context(), p.consul, "version")
	cmd.Env = agentEnv
	version, err := cmd.Output()
	if err != nil {
		t.Fatal("consul version: ", err)
	}
	p.old = beforeTLSBlock.Match(version)
	return p
}

// compare runs a cell with Holdfast and then with Consul, and judges the records.
func compare(t *testing.T, c Cell, p programs) Verdict {
	t.Helper()
	repeat := fmt.Sprintf("make test-long SUITE=security ARGS=-cell=%s", c)
	if p.old {
		if c.Has(AutoEncrypt) || !c.rpcHasTLS() && c.Has(HTTPSMutual) {
			t.Skip("the cells with auto_encrypt, or with a CA for HTTPS alone, need Consul 1.21 on PATH")
		}
		t.Log("this Consul has no tls block, so both programs get flat keys")
		c = c.With(FlatKeys)
	}
	certs := newCertificates(t)
	ours := newSite(t, "Holdfast", p.holdfast, c, certs)
	ours.reportsFindings = true
	ours.looksAgain = true
	holdfast := ours.run()
	theirs := newSite(t, "Consul", p.consul, c, certs)
	// If Consul is only slower, its refusal must not become a violation.
	theirs.expected = func(a Attempt) bool { return holdfast.Outcomes[a].Allowed && Excuse(Differences, c, a, true) == "" }
	consul := theirs.run()
	t.Log(describe(c, consul, holdfast))
	verdict := Judge(c, consul, holdfast, Differences)
	if len(verdict.Violations) > 0 {
		t.Errorf("%s\nto repeat: %s", strings.Join(verdict.Violations, "\n"), repeat)
		ours.keepLogs()
		theirs.keepLogs()
	}
	return verdict
}

// describe lists the parties that have achieved anything with one of the programs.
func describe(c Cell, consul, holdfast Record) string {
	attempts := append([]Attempt{firstStart}, c.Attempts()...)
	achieved := func(r Record, p Party) (all []Action) {
		for _, a := range attempts {
			if a.Party == p && r.Outcomes[a].Allowed {
				all = append(all, a.Action)
			}
		}
		return all
	}
	lines := []string{"what succeeds with Consul, and with Holdfast:"}
	for _, a := range attempts {
		theirs, ours := achieved(consul, a.Party), achieved(holdfast, a.Party)
		if len(theirs)+len(ours) > 0 {
			lines = append(lines, fmt.Sprintf("%s: %v, %v", a.Party, theirs, ours))
		}
	}
	return strings.Join(slices.Compact(lines), "\n")
}
