// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	fenceFile   = "zz-fence.hcl"
	fenceConfig = `limits { request_limits { mode = "enforcing", write_rate = 0 } }`
)

// fence makes a server of Consul refuse all writes. It reads its configuration from dir.
func (s *server) fence(t *testing.T, dir string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, fenceFile), []byte(fenceConfig), 0o600); err != nil {
		t.Fatal(err)
	}
	s.must(t, http.MethodPut, "/v1/agent/reload", rootToken, "")
	wait.Within(t, patience, "the fence is applied", func() bool {
		r, _ := s.try(http.MethodDelete, "/v1/kv/missing", rootToken, "") // an error leaves the body empty
		return strings.Contains(r.body, "rate limit exceeded")
	})
}

// removeFence deletes the fence from a configuration directory. It remains in force until a reload.
func removeFence(t *testing.T, dir string) {
	t.Helper()
	if err := os.Remove(filepath.Join(dir, fenceFile)); err != nil {
		t.Fatal(err)
	}
}

// indexOf returns the index of a successful read.
func (s *server) indexOf(t *testing.T, path string) uint64 {
	t.Helper()
	index, err := strconv.ParseUint(s.expectStatus(t, path, rootToken, http.StatusOK).header.Get("X-Consul-Index"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return index
}

// A pair is a Consul cluster and a Holdfast cluster.
type pair struct {
	t                *testing.T
	consul, holdfast *server
}

func startPair(t *testing.T) pair {
	t.Helper()
	return pair{t, startConsul(t, aclConfig), startHoldfast(t, aclConfig)}
}

func (p pair) arguments(flags []string) []string {
	return append([]string{"migrate", "-consul-addr", p.consul.http, "-http-addr", p.holdfast.http}, flags...)
}

// migrate runs a migration that has to succeed, and returns its report.
func (p pair) migrate(flags ...string) string {
	p.t.Helper()
	return mustRun(p.t, p.t.TempDir(), "holdfast", p.arguments(flags)...)
}

// refusal runs a migration that has to fail, and returns its messages.
func (p pair) refusal(flags ...string) string {
	p.t.Helper()
	_, messages, err := runProgram(p.t, p.t.TempDir(), "holdfast", p.arguments(flags)...)
	if err == nil {
		p.t.Fatalf("%v succeeded", flags)
	}
	return messages
}

// holdLock acquires the key "leader", and returns the session.
func (s *server) holdLock(t *testing.T) string {
	t.Helper()
	session := s.create(t, http.MethodPut, "/v1/session/create", "{}").ID
	expectText(t, s.must(t, http.MethodPut, "/v1/kv/leader?acquire="+session, rootToken, "held"), "true")
	return session
}

func TestMigrateCutover(t *testing.T) {
	t.Parallel()
	if isOldConsul(t) {
		t.Skip("it has no rate limits")
	}
	p := startPair(t)
	session := p.consul.holdLock(t)
	expectText(t, p.refusal("-allow-unfenced"), `"leader"`, "-allow-held-locks")
	expectText(t, p.refusal("-allow-held-locks"), "server n1 is not fenced", "-allow-unfenced")
	p.holdfast.expectStatus(t, "/v1/kv/leader", rootToken, http.StatusNotFound)

	// A migration that follows changes is refused at its cutover, and leaves the target closed.
	for flag, missing := range map[string]string{"-allow-unfenced": "-allow-held-locks", "-allow-held-locks": "-allow-unfenced"} {
		cutover := filepath.Join(t.TempDir(), "cutover")
		follow := background(t, command(program(t, "holdfast"), p.arguments([]string{
			flag, "-cutover-file", cutover, "-token-file", writeFile(t, "token", rootToken), "-consul-token-file", writeFile(t, "token", rootToken),
		})...))
		wait.Within(t, patience, "the migration follows changes", func() bool { return strings.Contains(follow.Output(), "Following changes") })
		if err := os.WriteFile(cutover, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if follow.Wait() == nil {
			t.Fatalf("the cutover succeeded with only %s", flag)
		}
		expectText(t, follow.Output(), missing)
		p.holdfast.expectStatus(t, "/v1/kv/leader", rootToken, http.StatusServiceUnavailable)
	}

	p.consul.must(t, http.MethodPut, "/v1/session/destroy/"+session, rootToken, "")
	p.consul.fence(t, p.consul.configDir)
	expectText(t, p.migrate(), "found no difference")
	p.holdfast.expectStatus(t, "/v1/kv/leader", rootToken, http.StatusOK)
	expectText(t, p.refusal("-reverse", "-overwrite"), "still fenced")
}

// After the way back, a change in Consul wakes a query that has an index of Holdfast.
func TestMigrateBackRaisesIndex(t *testing.T) {
	t.Parallel()
	for name, fenced := range map[string]bool{"fenced": true, "writable": false} {
		t.Run(name, func(t *testing.T) {
			if fenced && isOldConsul(t) {
				t.Skip("it has no rate limits")
			}
			p := startPair(t)
			p.consul.holdLock(t)
			p.consul.must(t, http.MethodPut, "/v1/kv/watched", rootToken, "old")
			if fenced {
				p.consul.fence(t, p.consul.configDir)
				removeFence(t, p.consul.configDir)
			}
			p.migrate("-allow-unfenced", "-allow-held-locks")
			for i := range 100 {
				p.holdfast.must(t, http.MethodPut, "/v1/kv/watched", rootToken, strconv.Itoa(i))
			}
			seen := p.holdfast.indexOf(t, "/v1/kv/watched")
			untouched := func() (bodies []string) {
				for _, path := range []string{"/v1/kv/leader", "/v1/session/list", "/v1/acl/tokens", "/v1/acl/policies"} {
					bodies = append(bodies, p.consul.must(t, http.MethodGet, path, rootToken, ""))
				}
				return bodies
			}
			before := untouched()

			p.migrate("-reverse", "-overwrite")
			if index := p.consul.indexOf(t, "/v1/kv/watched"); index <= seen || index > 1_000_000_000 != fenced {
				t.Errorf("the index went from %d to %d", seen, index)
			}
			if d := cmp.Diff(before, untouched()); d != "" {
				t.Error(d)
			}
		})
	}
}
