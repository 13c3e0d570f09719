// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

var definitionSeed = flag.Uint64("definition-seed", 1, "seed of TestDefinitions")

const (
	// trialChoices is the most choices that a trial combines.
	trialChoices = 14
	// batchTrials is the number of trials whose checks run concurrently.
	batchTrials = 60
)

// TestDefinitions gives Consul and Holdfast the same services and checks: as requests, as files, and through the catalog. It
// covers pairs of values, as coverPairs describes. What Consul accepts, Holdfast must accept, store alike and probe alike, unless
// the reference lists the difference. The reference must list no other.
func TestDefinitions(t *testing.T) {
	if isOldConsul(t) {
		t.Skip("Holdfast accepts what Consul 1.21 accepts, and this Consul lacks many of those fields: put 1.21 on PATH")
	}
	keepFilesInMemory(t)
	docker := httptest.NewServer(http.NotFoundHandler()) // Consul must not send its Docker checks to a real daemon
	t.Cleanup(docker.Close)
	t.Setenv("DOCKER_HOST", "tcp://"+docker.Listener.Addr().String())

	// To remove an alias check, Consul waits until its blocking query has returned.
	const config = agentACLConfig + `enable_script_checks = true max_query_time = "50ms" log_level = "error"`
	servers := [2]*server{startConsul(t, config), startHoldfast(t, config)}
	listed := readListing(t)
	fileChoices := slices.DeleteFunc(slices.Clone(agentChoices), func(c choice) bool { return c.key == "" })
	completed := 0
	all := []comparison{
		{name: "catalog", form: catalogForm{}, pool: catalogChoices},
		{name: "request", form: requestForm{}, pool: agentChoices, runs: true},
		{name: "file", form: fileForm{map[*server]map[*trial]configFile{}}, pool: fileChoices, runs: true},
	}
	for _, c := range all {
		t.Run(c.name, func(t *testing.T) {
			c.t, c.servers, c.listed = t, servers, listed
			c.coverPairs(rand.New(rand.NewPCG(*definitionSeed, 0)))
			t.Logf("%d trials: both accepted %d, and only Holdfast %d", c.trials, c.accepted, c.lenient)
			completed++
		})
	}
	for row, shown := range listed {
		if !shown && completed == len(all) {
			t.Errorf("the reference lists a difference that no trial has shown: %s", row)
		}
	}
}

// keepFilesInMemory moves the test's temporary directories to /dev/shm, if that has space. Both servers sync files for each
// registration, which would take most of the time.
func keepFilesInMemory(t *testing.T) {
	t.Helper()
	var stat syscall.Statfs_t
	if err := syscall.Statfs("/dev/shm", &stat); err != nil || stat.Bavail*uint64(stat.Bsize) < 2<<30 {
		return
	}
	dir, err := os.MkdirTemp("/dev/shm", "holdfast-definitions-") //nolint:usetesting // t.TempDir cannot choose the file system
	if err != nil {
		return
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	t.Setenv("GOTMPDIR", dir)
}

// A comparison runs the trials of one form.
type comparison struct {
	t       *testing.T
	servers [2]*server // Consul and Holdfast
	listed  listing
	name    string
	form    form
	pool    []choice
	runs    bool // whether the node runs the checks

	trials, accepted, lenient int
	// open are the trials whose targets listen, and batch is those of them that both servers have accepted.
	open, batch []*trial
	// masks has the first choice of each trial for which the servers have different numbers of entries.
	masks map[string]bool
}

// A choicePair has two indexes into the pool, the lower one first.
type choicePair [2]int

func pairOf(a, b int) choicePair { return choicePair{min(a, b), max(a, b)} }

// coverPairs tries each choice alone, and then all pairs. A refusal says nothing about the other choices of its trial, so a
// pair is covered only by a trial that both servers accept, or by one of its own. A choice that is refused alone is combined
// only with those that can change the kind of its check.
func (c *comparison) coverPairs(random *rand.Rand) {
	c.masks = map[string]bool{}
	refused := make([]bool, len(c.pool))
	for i, one := range c.pool {
		refused[i] = !c.try(one)
	}
	c.flush()

	masking := make([]bool, len(c.pool)) // the choice changes which entries exist, which hides other differences
	for i, one := range c.pool {
		masking[i] = c.masks[one.String()]
	}

	covered, conflicts := map[choicePair]bool{}, map[choicePair]bool{}
	tryAlone := func(p choicePair) {
		conflicts[p] = !c.try(c.pool[p[0]], c.pool[p[1]])
	}
	var others []choicePair
	for b := range c.pool {
		for a := range b {
			switch p := pairOf(a, b); {
			case c.pool[a].field() == c.pool[b].field():
				conflicts[p] = true
			case c.pool[a].decidesKind() && c.pool[b].decidesKind():
				tryAlone(p)
				covered[p] = true
			case refused[a] || refused[b] || masking[a] || masking[b]:
				conflicts[p] = true
			default:
				others = append(others, p)
			}
		}
	}
	random.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	for _, p := range others {
		if covered[p] {
			continue
		}
		set := grow(p, random.Perm(len(c.pool)), covered, conflicts)
		var chosen []choice
		for _, i := range set {
			chosen = append(chosen, c.pool[i])
		}
		if !c.try(chosen...) {
			tryAlone(p)
			set = p[:]
		}
		for _, a := range set {
			for _, b := range set {
				covered[pairOf(a, b)] = true
			}
		}
	}
	c.flush()
}

// grow adds candidates to a pair, if they cover a new pair and have no known conflict.
func grow(p choicePair, candidates []int, covered, conflicts map[choicePair]bool) []int {
	set := []int{p[0], p[1]}
	for _, next := range candidates {
		excludes := func(i int) bool { return i == next || conflicts[pairOf(i, next)] }
		isNew := func(i int) bool { return !covered[pairOf(i, next)] }
		if len(set) < trialChoices && !slices.ContainsFunc(set, excludes) && slices.ContainsFunc(set, isNew) {
			set = append(set, next)
		}
	}
	return set
}

// try submits a trial, and reports whether both servers have accepted it. flush compares its effects.
func (c *comparison) try(chosen ...choice) bool {
	if len(c.batch) == batchTrials {
		c.flush()
	}
	c.trials++
	tr := &trial{id: fmt.Sprintf("%s%05d", c.name, c.trials), choices: chosen}
	if c.runs {
		tr.complete()
	}
	c.open = append(c.open, tr)
	names := strings.NewReplacer("<id>", tr.id, "<uuid>", fmt.Sprintf("00000000-3333-4000-8000-%012d", c.trials))
	var refused [2]error
	for side, s := range c.servers {
		tr.targets[side] = &targets{addresses: map[string]string{}, seen: map[string]string{}}
		refused[side] = c.form.submit(c.t, s, tr, func(text string) string { return tr.targets[side].expand(c.t, names.Replace(text)) })
	}
	switch {
	case refused[0] == nil && refused[1] == nil:
		c.accepted++
		c.batch = append(c.batch, tr)
		return true
	case refused[0] == nil:
		c.report(tr, difference{at: refusal, consul: "accepts it", holdfast: refused[1].Error()})
	case refused[1] == nil:
		c.lenient++
	}
	return false
}

func (c *comparison) report(tr *trial, d difference) {
	if d.at == ".Services" || d.at == ".Checks" {
		c.masks[tr.choices[0].String()] = true
	}
	if !c.listed.explains(c.name, tr, d.at) {
		c.t.Errorf("%v%v", tr, d)
	}
}

// flush compares the effects of the batch, and removes it.
func (c *comparison) flush() {
	consul, holdfast := c.form.stored(c.t, c.servers[0], c.batch), c.form.stored(c.t, c.servers[1], c.batch)
	for i, tr := range c.batch {
		sortEntries(consul[i])
		sortEntries(holdfast[i])
		compareJSON("", consul[i], holdfast[i], func(at string, a, b any) {
			if d := (difference{at: at, consul: encode(a), holdfast: encode(b)}); !isKnown(d, false) {
				c.report(tr, d)
			}
		})
		if slices.ContainsFunc(tr.choices, choice.hasTarget) {
			c.awaitSameProbes(tr)
		}
	}
	for _, s := range c.servers {
		c.form.clear(c.t, s)
	}
	for _, tr := range c.open {
		tr.targets[0].close()
		tr.targets[1].close()
	}
	c.open, c.batch = nil, nil
}

// sortEntries sorts services by their ID, and checks by their notes first, so that checks whose IDs differ are still compared.
func sortEntries(entries object) {
	sortLists(entries["Services"])
	checks, _ := entries["Checks"].([]any)
	sortLists(checks)
	notes := func(check any) string { return encode(check.(object)["Notes"]) }
	slices.SortStableFunc(checks, func(a, b any) int { return strings.Compare(notes(a), notes(b)) })
}

func (c *comparison) awaitSameProbes(tr *trial) {
	var consul, holdfast map[string]string
	same := wait.Until(50*time.Millisecond, patience, func() bool {
		consul, holdfast = tr.targets[0].probes(), tr.targets[1].probes()
		return len(consul) > 0 && maps.Equal(consul, holdfast)
	})
	if !same { // each further one would wait as long
		c.t.Fatalf("%v\n\tConsul sent %q\n\tHoldfast sent %q", tr, consul, holdfast)
	}
}
