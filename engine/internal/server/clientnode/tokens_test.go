// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// aclServers maps servers to their default policy: "allow", "deny" or "off". Any other server is unreachable.
type aclServers struct{ sync.Map }

// RoundTrip implements http.RoundTripper.
func (s *aclServers) RoundTrip(req *http.Request) (*http.Response, error) {
	policy, ok := s.Load(req.URL.Host)
	if !ok {
		return nil, http.ErrServerClosed
	}
	w := httptest.NewRecorder()
	switch {
	case req.URL.Path == "/v1/status/leader":
		fmt.Fprint(w, `"leader"`)
	case req.URL.Path != "/v1/acl/token/self":
	case policy == "off":
		w.WriteHeader(http.StatusUnauthorized)
	default:
		fmt.Fprintf(w, `{"AgentACLDefaultPolicy": %q}`, policy)
	}
	return w.Result(), nil
}

func TestClientACLModeNeverRegresses(t *testing.T) {
	for _, outdated := range []string{"off", "allow"} {
		synctest.Test(t, func(t *testing.T) {
			servers, a := &aclServers{}, &tokenCache{}
			a.relay = &relay.Relay{Context: t.Context(), Servers: func() []string { return []string{"follower", "leader"} }, Transport: servers, Logger: hclog.NewNullLogger()}
			expect := func(when string, want bool) {
				t.Helper()
				on, _ := a.On()
				id, err := a.Who(t.Context(), "")
				if got := !on || err == nil && (id == nil || id.May(aclrules.Service, "web", aclrules.Write)); got != want {
					t.Errorf("follower reports %q, %s: anonymous access is %v (%v)", outdated, when, got, err)
				}
			}
			servers.Store("follower", outdated)
			expect("no leader since the start", false)
			servers.Store("leader", "deny")
			expect("the leader denies", false)
			servers.Store("leader", outdated)
			time.Sleep(resolvedTime)
			expect("the leader agrees", true)
			servers.Clear()
			time.Sleep(resolvedTime)
			expect("all servers are down", true)
			a.observe(http.Header{"X-Consul-Default-Acl-Policy": {"deny"}})
			servers.Store("follower", outdated)
			expect("a forwarded response showed deny", false)
		})
	}
}

func TestExpireAllConsultsServers(t *testing.T) {
	for _, before := range []string{"off", "allow"} {
		synctest.Test(t, func(t *testing.T) {
			servers, a := &aclServers{}, &tokenCache{}
			a.relay = &relay.Relay{Context: t.Context(), Servers: func() []string { return []string{"leader"} }, Transport: servers, Logger: hclog.NewNullLogger()}
			servers.Store("leader", before)
			if _, err := a.Who(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			servers.Store("leader", "deny")
			a.expireAll()
			on, _ := a.On()
			id, err := a.Who(t.Context(), "")
			if !on || err != nil || id.May(aclrules.Service, "web", aclrules.Write) {
				t.Errorf("the policy %q still applies: %v", before, err)
			}
		})
	}
}

// survivor is a server whose state of the only token can move back, as if the node had switched to one that lags.
type survivor struct {
	leaderless, restarted atomic.Bool
	notReady              atomic.Bool  // another partition has no leader
	index                 atomic.Int64 // the absolute value is that of its ACL objects; the token is missing while it is negative
}

// RoundTrip implements http.RoundTripper.
func (s *survivor) RoundTrip(req *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	switch self := req.URL.Path == "/v1/acl/token/self"; {
	case req.URL.Path == "/v1/status/leader" && s.notReady.Load():
		fmt.Fprint(w, `"a"`)
	case req.URL.Path == "/v1/status/leader":
		fmt.Fprint(w, `""`)
	case s.restarted.Load(), s.notReady.Load() && req.URL.Path == "/_status/ready", s.leaderless.Load() && (!self || !req.URL.Query().Has("stale")):
		w.WriteHeader(http.StatusServiceUnavailable)
	case self && s.index.Load() < 0:
		w.Header().Set("X-Consul-Index", fmt.Sprint(-s.index.Load()))
		w.WriteHeader(http.StatusForbidden)
	case self:
		w.Header().Set("X-Consul-Index", fmt.Sprint(s.index.Load()))
		fmt.Fprintf(w, `{"AccessorID": "%d", "AgentACLDefaultPolicy": "deny"}`, s.index.Load())
	}
	return w.Result(), nil
}

func withSurvivor(t *testing.T, block acl.Config, test func(*testing.T, *survivor, *tokenCache)) {
	synctest.Test(t, func(t *testing.T) {
		s := &survivor{}
		a := &tokenCache{config: block, relay: &relay.Relay{
			Context: t.Context(), Servers: func() []string { return []string{"a"} }, Transport: s, Window: 7 * time.Second, Logger: hclog.NewNullLogger(),
		}}
		a.assume(memory{mode: aclDeny})
		go a.follow(t.Context())
		test(t, s, a)
	})
}

// No answer or refusal counts that is older than one that the node has seen, unless a leader gives it.
func TestStaleAnswersDoNotMoveBack(t *testing.T) {
	withSurvivor(t, acl.Config{}, func(t *testing.T, s *survivor, a *tokenCache) {
		for _, step := range []struct {
			leaderless bool
			index      int64
			want       string // the accessor, or empty for a refusal
		}{{false, 5, "5"}, {true, 4, "5"}, {true, 6, "6"}, {true, -5, "6"}, {true, -7, ""}, {true, 6, ""}, {false, 2, "2"}, {true, 3, "3"}} {
			s.leaderless.Store(step.leaderless)
			s.index.Store(step.index)
			time.Sleep(2 * resolvedTime)
			id, err := a.Who(t.Context(), "token")
			if err == nil && id.Accessor != step.want || err != nil && step.want != "" {
				t.Errorf("%+v: the token resolves to %+v, %v", step, id, err)
			}
		}
	})
}

// A server that is behind the node still refuses a cached token that is older, but grants it nothing new.
func TestStaleRefusalEvictsOlderToken(t *testing.T) {
	withSurvivor(t, acl.Config{}, func(t *testing.T, s *survivor, a *tokenCache) {
		for i, secret := range []string{"deleted", "other"} {
			s.index.Store(int64(5 + 3*i))
			if _, err := a.Who(t.Context(), secret); err != nil {
				t.Fatal(err)
			}
		}
		s.leaderless.Store(true)
		s.index.Store(7)
		time.Sleep(2 * resolvedTime)
		if id, err := a.Who(t.Context(), "deleted"); err != nil || id.Accessor != "5" {
			t.Errorf("permissions that may have been revoked replace the cached ones: %+v, %v", id, err)
		}
		s.index.Store(-7)
		time.Sleep(2 * resolvedTime)
		if _, err := a.Who(t.Context(), "other"); err != nil {
			t.Errorf("the token that is newer than the refusal: %v", err)
		}
		time.Sleep(2 * resolvedTime)
		if _, err := a.Who(t.Context(), "deleted"); !errors.Is(err, acl.ErrUnknown) {
			t.Errorf("the token that is older than the refusal: got %v, want %v", err, acl.ErrUnknown)
		}
	})
}

// A node that denies by default resolves tokens at a server without a leader that allows, and grants nothing by default.
func TestStaleAnswerDoesNotEndDefaultDeny(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &survivor{}
		s.leaderless.Store(true)
		s.index.Store(5)
		allows := roundTripper(func(req *http.Request) (*http.Response, error) {
			resp, err := s.RoundTrip(req)
			if req.URL.Path == "/v1/acl/token/self" {
				resp.Body = io.NopCloser(strings.NewReader(`{"AccessorID": "a", "AgentACLDefaultPolicy": "allow"}`))
			}
			return resp, err
		})
		a := &tokenCache{relay: &relay.Relay{
			Context: t.Context(), Servers: func() []string { return []string{"a"} }, Transport: allows, Window: 7 * time.Second, Logger: hclog.NewNullLogger(),
		}}
		a.assume(memory{mode: aclDeny})
		id, err := a.Who(t.Context(), "token")
		if err != nil || id.May(aclrules.Key, "k", aclrules.Read) || a.currentMode() != aclDeny {
			t.Errorf("the identity is %+v, the error %v, and the mode %v", id, err, a.currentMode())
		}
	})
}

// Without a leader, a token is resolved neither under the down policy "deny" nor for the verification of claims.
func TestResolutionsThatNeedALeader(t *testing.T) {
	for _, denyWhenDown := range []bool{false, true} {
		withSurvivor(t, acl.Config{DenyWhenDown: denyWhenDown}, func(t *testing.T, s *survivor, a *tokenCache) {
			s.index.Store(5)
			for _, leaderless := range []bool{false, true, false} {
				s.leaderless.Store(leaderless)
				time.Sleep(2 * resolvedTime)
				if _, err := a.Who(t.Context(), "token"); (err != nil) != (leaderless && denyWhenDown) {
					t.Errorf("leaderless %t, deny when down %t: a request gets the error %v", leaderless, denyWhenDown, err)
				}
				if _, err := a.resolveCurrent(t.Context(), "token"); (err != nil) != leaderless || acl.Refused(err) {
					t.Errorf("leaderless %t: a verification gets the error %v", leaderless, err)
				}
			}
		})
	}
}

// A leader of the default partition ends an assumption, whatever the state of the other partitions.
func TestServerThatIsNotReadyConfirmsMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &survivor{}
		s.notReady.Store(true)
		withoutACLs := roundTripper(func(req *http.Request) (*http.Response, error) {
			resp, err := s.RoundTrip(req)
			if req.URL.Path == "/v1/acl/token/self" {
				resp.StatusCode = http.StatusUnauthorized
			}
			return resp, err
		})
		a := &tokenCache{relay: &relay.Relay{
			Context: t.Context(), Servers: func() []string { return []string{"a"} }, Transport: withoutACLs, Window: 7 * time.Second, Logger: hclog.NewNullLogger(),
		}}
		a.assume(memory{mode: aclOff})
		go a.follow(t.Context())
		if id, err := a.Who(t.Context(), ""); id != nil || err != nil || a.Uninformed() {
			t.Errorf("the identity is %v, the error %v, and the node is uninformed: %t", id, err, a.Uninformed())
		}
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

// RoundTrip implements http.RoundTripper.
func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// The test fails without tokenCache.skips.
func TestOutageDelaysOnlyTheFirstRequests(t *testing.T) {
	withSurvivor(t, acl.Config{}, func(t *testing.T, s *survivor, a *tokenCache) {
		write := func() (time.Duration, error) {
			start := time.Now()
			a.Expire("token")
			_, err := a.Who(t.Context(), "token")
			return time.Since(start), err
		}
		_, _ = write() // caches the token
		s.restarted.Store(true)
		for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(time.Second) {
			if took, err := write(); err != nil || took > 0 && time.Since(start) > 10*time.Second {
				t.Fatalf("after %v, a check takes %v: %v", time.Since(start), took, err)
			}
		}
		s.index.Store(-1)
		s.restarted.Store(false)
		time.Sleep(2 * followInterval)
		if _, err := write(); !errors.Is(err, acl.ErrUnknown) {
			t.Errorf("after the outage, the deleted token resolves with the error %v", err)
		}
	})
}
