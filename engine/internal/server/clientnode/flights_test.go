// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const checkTime = 100 * time.Millisecond

// slowTokens is a server that decides about a token when the check arrives, and responds after checkTime. A token's
// accessor is its secret.
type slowTokens struct {
	missing          atomic.Bool  // no token exists
	delay            atomic.Int64 // a duration that is added to checkTime
	checks, canceled atomic.Int32
}

// RoundTrip implements http.RoundTripper.
func (s *slowTokens) RoundTrip(req *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if req.URL.Path != "/v1/acl/token/self" {
		return w.Result(), nil
	}
	s.checks.Add(1)
	if s.missing.Load() {
		w.WriteHeader(http.StatusForbidden)
	}
	if !retry.Sleep(req.Context(), checkTime+time.Duration(s.delay.Load())) {
		s.canceled.Add(1)
		return nil, req.Context().Err()
	}
	fmt.Fprintf(w, `{"AccessorID": %q, "AgentACLDefaultPolicy": "deny"}`, req.Header.Get("X-Consul-Token"))
	return w.Result(), nil
}

func withSlowTokens(t *testing.T, test func(*testing.T, *slowTokens, *tokenCache)) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowTokens{}
		test(t, s, &tokenCache{relay: &relay.Relay{
			Context: t.Context(), Servers: func() []string { return []string{"a"} }, Transport: s, Window: 7 * time.Second, Logger: hclog.NewNullLogger(),
		}})
	})
}

// startCheck returns once a check of the token is in flight. The channel receives its error.
func startCheck(ctx context.Context, a *tokenCache) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := a.Who(ctx, "token")
		done <- err
	}()
	synctest.Wait()
	return done
}

func TestTokenChecksAreCoalesced(t *testing.T) {
	withSlowTokens(t, func(t *testing.T, s *slowTokens, a *tokenCache) {
		concurrently := func(what string, want int32, ok func(secret string) bool) {
			t.Helper()
			var wg sync.WaitGroup
			for i := range 200 {
				wg.Go(func() {
					if secret := fmt.Sprint("token-", i%2); !ok(secret) {
						t.Errorf("%s: the result for %s is wrong", what, secret)
					}
				})
			}
			wg.Wait()
			if got := s.checks.Swap(0); got != want {
				t.Errorf("%s: the server received %d checks of two tokens, want %d", what, got, want)
			}
			time.Sleep(tokenTime)
		}
		resolves := func(secret string) bool {
			id, err := a.Who(t.Context(), secret)
			return err == nil && id.Accessor == secret
		}
		concurrently("first use", 2, resolves)
		concurrently("expired entries", 2, resolves)
		concurrently("admission", 2, func(secret string) bool { return a.Exists(t.Context(), secret) })
		s.missing.Store(true)
		concurrently("deleted tokens", 4, func(secret string) bool {
			_, err := a.Who(t.Context(), secret)
			return errors.Is(err, acl.ErrUnknown)
		})
	})
}

func TestBurstOfNewTokens(t *testing.T) {
	withSlowTokens(t, func(t *testing.T, s *slowTokens, a *tokenCache) {
		a.viewed = func(secret string) bool { return secret == "viewed" }
		if !a.Exists(t.Context(), "viewed") || s.checks.Load() != 0 {
			t.Errorf("a token with a view is unknown, or caused %d checks", s.checks.Load())
		}
		var wg sync.WaitGroup
		for i := range 2 * maxConfirming {
			wg.Go(func() {
				if !a.Exists(t.Context(), fmt.Sprint("token-", i)) {
					t.Errorf("token %d is unknown", i)
				}
			})
		}
		if synctest.Wait(); s.checks.Load() != maxConfirming {
			t.Errorf("%d checks are in flight, want %d", s.checks.Load(), maxConfirming)
		}
		wg.Wait()
	})
}

func TestInventedTokensDoNotDelayAnotherAddress(t *testing.T) {
	withSlowTokens(t, func(t *testing.T, _ *slowTokens, a *tokenCache) {
		from := func(address string) context.Context {
			return admission.WithConn(t.Context(), &admission.Conn{Peer: budget.Node(address)})
		}
		var wg sync.WaitGroup
		for i := range 50 * maxConfirming {
			wg.Go(func() { a.Exists(from("192.0.2.1"), fmt.Sprint("invented-", i)) })
		}
		synctest.Wait()
		if start := time.Now(); !a.Exists(from("192.0.2.2"), "token") || time.Since(start) > 2*checkTime {
			t.Errorf("the token was not confirmed within two checks: the call took %v", time.Since(start))
		}
		wg.Wait()
	})
}

func TestWriteDoesNotShareAnEarlierTokenCheck(t *testing.T) {
	withSlowTokens(t, func(t *testing.T, s *slowTokens, a *tokenCache) {
		read := startCheck(t.Context(), a)
		s.missing.Store(true)
		a.Expire("token")
		if _, err := a.Who(t.Context(), "token"); !errors.Is(err, acl.ErrUnknown) {
			t.Errorf("the deleted token resolves with the error %v", err)
		}
		awaitCheck(read)
	})
}

func TestEarlierCheckDoesNotUndoExpiry(t *testing.T) {
	withSlowTokens(t, func(t *testing.T, s *slowTokens, a *tokenCache) {
		read := startCheck(t.Context(), a)
		s.missing.Store(true)
		a.Expire("token")
		awaitCheck(read)
		if len(a.mu.known) != 1 {
			t.Error("the token is not cached for use while no server responds")
		}
		if _, err := a.Who(t.Context(), "token"); !errors.Is(err, acl.ErrUnknown) {
			t.Errorf("the deleted token resolves with the error %v", err)
		}
	})
}

func TestEarlierCheckDoesNotUndoRevocation(t *testing.T) {
	withSlowTokens(t, func(t *testing.T, s *slowTokens, a *tokenCache) {
		s.delay.Store(int64(checkTime))
		read := startCheck(t.Context(), a)
		s.delay.Store(0)
		s.missing.Store(true)
		a.Expire("token")
		if _, err := a.Who(t.Context(), "token"); !errors.Is(err, acl.ErrUnknown) {
			t.Errorf("the deleted token resolves with the error %v", err)
		}
		awaitCheck(read)
		if len(a.mu.known) != 0 || len(a.mu.orders) != 0 {
			t.Errorf("%d tokens are cached, and %d have checks in progress", len(a.mu.known), len(a.mu.orders))
		}
	})
}

// The token is revoked just after the server has decided. Its response arrives before or after the next use.
func TestSlowCheckDoesNotDelayRevocation(t *testing.T) {
	for _, delay := range []time.Duration{tokenTime / 2, 3 * tokenTime / 2} {
		withSlowTokens(t, func(t *testing.T, s *slowTokens, a *tokenCache) {
			s.delay.Store(int64(delay))
			early := startCheck(t.Context(), a)
			s.missing.Store(true)
			time.Sleep(tokenTime)
			if _, err := a.Who(t.Context(), "token"); !errors.Is(err, acl.ErrUnknown) {
				t.Errorf("with a delay of %v, the deleted token resolves with the error %v", delay, err)
			}
			awaitCheck(early)
		})
	}
}

func TestNewTokenIsNotRefusedByAnEarlierCheck(t *testing.T) {
	withSlowTokens(t, func(t *testing.T, s *slowTokens, a *tokenCache) {
		s.missing.Store(true)
		early := startCheck(t.Context(), a)
		s.missing.Store(false)
		if _, err := a.Who(t.Context(), "token"); err != nil {
			t.Error(err)
		}
		awaitCheck(early)
	})
}

func TestTokenCheckLastsAsLongAsItsCallers(t *testing.T) {
	withSlowTokens(t, func(t *testing.T, s *slowTokens, a *tokenCache) {
		ctx, cancel := context.WithCancel(t.Context())
		leaves, stays := startCheck(ctx, a), startCheck(t.Context(), a)
		cancel()
		if left, stayed := <-leaves, <-stays; !errors.Is(left, context.Canceled) || stayed != nil {
			t.Errorf("the caller that left got %v, and the other one %v", left, stayed)
		}

		time.Sleep(tokenTime)
		s.missing.Store(true)
		ctx, cancel = context.WithCancel(t.Context())
		leaves = startCheck(ctx, a)
		cancel()
		awaitCheck(leaves)
		if synctest.Wait(); s.canceled.Load() != 1 {
			t.Errorf("%d checks were canceled, want the one without callers", s.canceled.Load())
		}
		if _, err := a.Who(t.Context(), "token"); !errors.Is(err, acl.ErrUnknown) {
			t.Errorf("after a canceled check, the deleted token resolves with the error %v", err)
		}
	})
}

// awaitCheck waits for a check whose result does not matter, for example because it overlaps a deletion.
func awaitCheck(result <-chan error) {
	<-result //nolint:errcheck // either result is correct
}
