// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	crashArchive = "crash.tar.gz"
	crashFile    = "crash.txt"
	// crashPort is outside of the ranges from which freeport and the kernel take ports.
	crashPort = 7391
)

// The prefixes of the keys in crashArchive.
const (
	acknowledged = "acknowledged/"
	// discarded keys are only in the log of a deposed leader, at indexes for which its successor has committed other entries.
	discarded = "discarded/"
	// undecided keys are only at the end of the last leader's log. They take effect if that server is elected again.
	undecided = "undecided/"
)

// TestCrash starts this build on three servers of each release that were killed with different logs. recordCrash describes them.
func TestCrash(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r release) {
		binary := terraform.Built(t)
		lines := r.recorded(t, crashFile, "The servers in "+crashArchive+", and the outcome of their acknowledged writes.", func() []string {
			return recordCrash(t, r, binary)
		})
		servers := crashedServers(t, r)
		for _, p := range servers {
			p.start(t, binary, nil)
		}
		checkRecovered(t, r, servers, lines)
		if !r.recording() { // the oldest releases have no state hashes
			waitEqualHashes(t, servers)
		}
	})
}

// TestCrashWithLateServer shows that a majority raises the level, and that a server of a lower level catches up later. The
// late server is the last leader, so it must also discard the end of its log.
func TestCrashWithLateServer(t *testing.T) {
	r := releases[1] // the oldest one with sessions
	if *update != "" {
		t.Skip("it records nothing")
	}
	t.Parallel()
	binary := terraform.Built(t)
	lines := r.recorded(t, crashFile, "", nil)
	servers := crashedServers(t, r)
	at := slices.IndexFunc(servers, func(p *process) bool { return slices.Contains(lines, lastLeader+p.name) })
	if at < 0 {
		t.Fatalf("%s does not name the last leader", crashFile)
	}
	late, majority := servers[at], slices.Delete(slices.Clone(servers), at, at+1)
	for _, p := range majority {
		p.start(t, binary, nil)
	}
	checkRecovered(t, r, majority, lines)

	late.start(t, binary, nil)
	checkRecovered(t, r, servers, lines)
	if got := late.keys(t, undecided); len(got) > 0 {
		t.Errorf("%s has applied entries that the majority has overwritten: %v", late.name, got)
	}
	waitEqualHashes(t, servers)
}

// checkRecovered checks that each server serves at the floor, and has exactly the acknowledged writes in its own replica.
func checkRecovered(t *testing.T, r release, servers []*process, lines []string) {
	t.Helper()
	want := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.HasPrefix(line, acknowledged) })
	for _, p := range servers {
		p.waitReady(t)
		if diff := cmp.Diff(want, p.keys(t, acknowledged)); diff != "" {
			t.Errorf("the keys of %s differ from the acknowledged ones:\n%s", p.name, diff)
		}
		if got := p.keys(t, discarded); len(got) > 0 {
			t.Errorf("%s has applied entries that were never committed: %v", p.name, got)
		}
		if !r.recording() {
			p.checkLevel(t, formatlevel.Floor)
			p.checkDefaults(t)
			p.createSession(t)
		}
	}
}

// checkDefaults checks that a cluster has today's defaults, except that the history of keys stays off if it predates that.
func (p *process) checkDefaults(t *testing.T) {
	t.Helper()
	got := decode[api.Settings](t, p.must(t, "GET", "/v1/operator/settings", "")).Settings
	for name, want := range map[string]string{
		"acl.exact_rules":          "true",
		"acl.enforce_agent_tokens": "true",
		"checks.refuse_link_local": "true",
		"kv.keep_unchanged_index":  "true",
		"storage.max_sync_exit":    "if-blocked",
		"kv.history.enabled":       strconv.FormatBool(p.founder.level >= formatlevel.V14),
	} {
		if got[name] != want {
			t.Errorf("%s has %s = %q, want %q", p.name, name, got[name], want)
		}
	}
}

// createSession creates a session on a node that it registers.
func (p *process) createSession(t *testing.T) string {
	t.Helper()
	p.must(t, "PUT", "/v1/catalog/register", `{"Node": "db", "Address": "192.0.2.1"}`)
	return p.create(t, "PUT", "/v1/session/create", `{"Node": "db", "NodeChecks": []}`)
}

// keys returns a line for each key below a prefix in the node's own replica.
func (p *process) keys(t *testing.T, prefix string) (lines []string) {
	t.Helper()
	r, err := p.as(t, managementToken, "GET", "/v1/kv/"+prefix+"?recurse&stale", "")
	if r.status == http.StatusNotFound {
		return nil
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range decode[[]api.KVPair](t, r.body) {
		lines = append(lines, fmt.Sprintf("%s = %q, created at %d, modified at %d, session %q", k.Key, k.Value, k.CreateIndex, k.ModifyIndex, k.Session))
	}
	return lines
}

// crashedServers returns the stopped servers of a release's crashArchive.
func crashedServers(t *testing.T, r release) []*process {
	t.Helper()
	dir := t.TempDir()
	unpack(t, r.path(t, crashArchive), dir)
	return crashServers(t, r, dir, claimNetwork(t, r))
}

// crashServers configures three servers whose stores are in dir/data.
func crashServers(t *testing.T, r release, dir, network string) (servers []*process) {
	t.Helper()
	for i, name := range []string{"a", "b", "c"} {
		p := newProcess(t, r, name, fmt.Sprint(network, i+1), crashPort)
		p.storeIn(filepath.Join(dir, "data", name))
		servers = append(servers, p)
	}
	for _, p := range servers {
		p.listServers(servers)
	}
	return servers
}

// claimNetwork returns the prefix of the loopback addresses of a release's servers. They keep their recorded addresses, as in
// a real upgrade, so tests of the same release take turns, even in different processes. A listener is the lock.
func claimNetwork(t *testing.T, r release) string {
	t.Helper()
	network := fmt.Sprintf("127.73.%d.", slices.Index(releases, r)+1)
	err := wait.Retry(100*time.Millisecond, 5*time.Minute, func() error {
		lock, err := net.Listen("tcp", fmt.Sprintf("%s254:%d", network, crashPort))
		if err == nil {
			t.Cleanup(func() { _ = lock.Close() })
		}
		return err
	})
	if err != nil {
		t.Fatalf("another test uses the recorded addresses: %v", err)
	}
	return network
}
