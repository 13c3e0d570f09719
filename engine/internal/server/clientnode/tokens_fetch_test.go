// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// tokenServer resolves tokens from a state machine. Its tokens have the role "r", which has the policy "p".
type tokenServer struct {
	*testing.T
	state         *kv.StateMachine
	previous      bool // it is of 0.6.0, and ignores acl.BriefParameter
	checks, bytes atomic.Int64
	delay         atomic.Int64 // the duration between the decision about a token and the response
}

const serverTokens = 10

func secretOf(token int) string { return fmt.Sprintf("11111111-1111-4111-8111-%012d", token) }

// RoundTrip implements http.RoundTripper.
func (s *tokenServer) RoundTrip(req *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if req.URL.Path != "/v1/acl/token/self" {
		return w.Result(), nil
	}
	s.checks.Add(1)
	c := s.state.Catalog()
	w.Header().Set("X-Consul-Index", fmt.Sprint(c.Index(kv.Query{Kind: kv.QueryACL})))
	token, exists := acl.TokenOf(c, acl.AliasOf(req.Header.Get("X-Consul-Token")))
	if !exists {
		w.WriteHeader(http.StatusForbidden)
		return w.Result(), nil
	}
	expand := acl.Expand
	if req.URL.Query().Has(acl.BriefParameter) && !s.previous {
		expand = acl.ExpandBriefly
	}
	err := json.NewEncoder(w).Encode(expand(c, &token, "dc1", "a", false))
	s.bytes.Add(int64(w.Body.Len()))
	time.Sleep(time.Duration(s.delay.Load()))
	return w.Result(), err
}

func (s *tokenServer) apply(op kv.TxnOp) {
	s.Helper()
	cmd, err := kv.ChangeObjects(op)
	if err == nil {
		_, err = s.state.Apply(kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}, cmd))
	}
	if err != nil {
		s.Fatal(err)
	}
}

func (s *tokenServer) set(name, alias string, object any) {
	s.Helper()
	text, err := json.Marshal(object)
	if err != nil {
		s.Fatal(err)
	}
	s.apply(kv.ACL.Set(&kv.Object{Name: name, Alias: alias, JSON: text}))
}

// longRules returns rules with an access to the service web.
func longRules(access string) string {
	return strings.Repeat(`key "k" { policy = "read" }`+"\n", 500) + `service "web" { policy = "` + access + `" }`
}

func (s *tokenServer) setPolicy(access string) {
	s.set(acl.PolicyPrefix+"p", "", api.ACLPolicy{ID: "p", Rules: longRules(access)})
}

func (s *tokenServer) setToken(token int, expires *time.Time) {
	secret := secretOf(token)
	s.set(acl.TokenPrefix+secret, acl.HashSecret(secret), api.ACLToken{AccessorID: secret, Roles: []api.ACLLink{{ID: "r"}}, ExpirationTime: expires})
}

// withTokenServer runs a test with a node that has resolved the token 0.
func withTokenServer(t *testing.T, previous bool, test func(*testing.T, *tokenServer, *tokenCache)) {
	synctest.Test(t, func(t *testing.T) {
		s := &tokenServer{T: t, state: kv.New(), previous: previous}
		s.setPolicy("write")
		s.set(acl.RolePrefix+"r", "", api.ACLRole{ID: "r", Policies: []api.ACLLink{{ID: "p"}}})
		for token := range serverTokens {
			s.setToken(token, nil)
		}
		a := &tokenCache{relay: &relay.Relay{
			Context: t.Context(), Servers: func() []string { return []string{"a"} }, Transport: s, Window: 7 * time.Second, Logger: hclog.NewNullLogger(),
		}}
		s.expect(a, 0, true)
		test(t, s, a)
	})
}

// expect checks whether a node lets a token register the service web.
func (s *tokenServer) expect(a *tokenCache, token int, want bool) {
	s.Helper()
	id, err := a.Who(s.Context(), secretOf(token))
	if err != nil && !errors.Is(err, acl.ErrUnknown) {
		s.Fatal(err)
	}
	if got := err == nil && id.May(aclrules.Service, "web", aclrules.Write); got != want {
		s.Errorf("token %d is allowed: %t, want %t", token, got, want)
	}
}

func TestPolicyIsFetchedAndParsedOnce(t *testing.T) {
	parsing := testing.AllocsPerRun(1, func() { _, _ = acl.Parse(longRules("write")) })
	for _, previous := range []bool{false, true} {
		withTokenServer(t, previous, func(t *testing.T, s *tokenServer, a *tokenCache) {
			s.bytes.Store(0)
			token := 0
			checking := testing.AllocsPerRun(2*serverTokens, func() { // first as new tokens, then as known ones
				token = (token + 1) % serverTokens
				a.Expire(secretOf(token))
				s.expect(a, token, true)
			})
			if checking > parsing/10 {
				t.Errorf("previous release %t: a check takes %.0f allocations, and parsing the policy %.0f", previous, checking, parsing)
			}
			if sent := s.bytes.Load(); !previous && sent > int64(len(longRules("write"))) {
				t.Errorf("the checks have fetched %d bytes", sent)
			}
		})
	}
}

// The test fails without confirmStateLocked, and without sharedTime.
func TestOneCheckConfirmsUnchangedTokens(t *testing.T) {
	withTokenServer(t, false, func(t *testing.T, s *tokenServer, a *tokenCache) {
		round := func(after time.Duration, want int64) {
			t.Helper()
			time.Sleep(after)
			s.checks.Store(0)
			for token := range serverTokens {
				s.expect(a, token, true)
			}
			if got := s.checks.Load(); got != want {
				t.Errorf("after %v: %d checks, want %d", after, got, want)
			}
		}
		round(tokenTime, serverTokens)
		round(tokenTime, 1)
		round(sharedTime, serverTokens)
		a.Expire(secretOf(5))
		round(0, 1)
		a.expireAll()
		round(0, serverTokens)
		s.setToken(5, new(time.Now().Add(time.Hour)))
		round(tokenTime, serverTokens)
		round(tokenTime, 2)
	})
}

func TestChangesTakeEffectWithinTokenTime(t *testing.T) {
	for name, change := range map[string]func(*tokenServer){
		"deleted token":  func(s *tokenServer) { s.apply(kv.ACL.Delete(acl.TokenPrefix + secretOf(0))) },
		"deleted role":   func(s *tokenServer) { s.apply(kv.ACL.Delete(acl.RolePrefix + "r")) },
		"deleted policy": func(s *tokenServer) { s.apply(kv.ACL.Delete(acl.PolicyPrefix + "p")) },
		"changed role":   func(s *tokenServer) { s.set(acl.RolePrefix+"r", "", api.ACLRole{ID: "r"}) },
		"changed policy": func(s *tokenServer) { s.setPolicy("read") },
	} {
		for _, previous := range []bool{false, true} {
			for _, otherFirst := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, previous release %t, another token first %t", name, previous, otherFirst), func(t *testing.T) {
					withTokenServer(t, previous, func(_ *testing.T, s *tokenServer, a *tokenCache) {
						time.Sleep(tokenTime)
						s.expect(a, 1, true) // it confirms the token 0 too
						change(s)
						time.Sleep(tokenTime)
						if otherFirst {
							s.expect(a, 1, name == "deleted token")
						}
						s.expect(a, 0, false)
					})
				})
			}
		}
	}
}

func TestSlowConfirmationDoesNotDelayRevocation(t *testing.T) {
	withTokenServer(t, false, func(_ *testing.T, s *tokenServer, a *tokenCache) {
		time.Sleep(tokenTime)
		s.delay.Store(int64(tokenTime / 2))
		var other sync.WaitGroup
		other.Go(func() { s.expect(a, 1, true) })
		synctest.Wait()
		s.apply(kv.ACL.Delete(acl.TokenPrefix + secretOf(0)))
		time.Sleep(tokenTime)
		other.Wait()
		s.expect(a, 0, false)
	})
}

// A query can contain a token that a header cannot. Without ACLs, the node also asks the leader directly, to confirm the mode.
func TestMalformedTokenIsUnknown(t *testing.T) {
	for status, want := range map[int]error{http.StatusForbidden: acl.ErrUnknown, http.StatusUnauthorized: nil} {
		synctest.Test(t, func(t *testing.T) {
			server := roundTripper(func(req *http.Request) (*http.Response, error) {
				w := httptest.NewRecorder()
				switch {
				case !multiplex.ValidHeader(req.Header):
					return nil, errors.New("invalid header")
				case req.URL.Path == "/v1/status/leader":
					fmt.Fprint(w, `"a"`)
				case req.URL.Path == "/v1/acl/token/self":
					w.WriteHeader(status)
				}
				return w.Result(), nil
			})
			a := &tokenCache{relay: &relay.Relay{
				Context: t.Context(), Servers: func() []string { return []string{"a"} }, Transport: server, Window: 7 * time.Second, Logger: hclog.NewNullLogger(),
			}}
			if id, err := a.Who(t.Context(), "secret\n"); id != nil || !errors.Is(err, want) {
				t.Errorf("the server responds with %d: the identity is %v, and the error %v", status, id, err)
			}
		})
	}
}
