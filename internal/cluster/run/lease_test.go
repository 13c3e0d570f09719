// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
)

// threeAgents returns a three-node platform on which the agent of b is unreachable.
func threeAgents(t *testing.T) *clustertest.Platform {
	t.Helper()
	p := &clustertest.Platform{Agents: map[string]*clustertest.Agent{"a": {}, "c": {}}}
	p.Serve(t)
	return p
}

// A second apply waits for the first, reports who holds the lease, and continues once it is released.
func TestLeaseExcludesOtherApplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := threeAgents(t)
		first := &Apply{Platform: p, Want: clustertest.ThreeNodes(), Step: func(string, ...any) {}}
		_, done, err := first.acquireLease(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var said []string
		second := &Apply{Platform: p, Want: clustertest.ThreeNodes(), Step: func(f string, args ...any) { said = append(said, fmt.Sprintf(f, args...)) }}
		go func() {
			time.Sleep(10 * time.Minute) // a long apply keeps renewing its lease
			done()
		}()
		began := time.Now()
		_, end, err := second.acquireLease(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer end()
		if took := time.Since(began); took < 10*time.Minute || took > 10*time.Minute+2*leasePollInterval {
			t.Errorf("it waited for %v", took)
		}
		if len(said) != 1 || !strings.Contains(said[0], self().By) {
			t.Errorf("unexpected progress: %q", said)
		}
	})
}

// A waiting apply reports each holder once, even if the agents become free at different times.
func TestLeaseReportsEachHolderOnce(t *testing.T) {
	tests := []struct {
		name                 string
		holderOfA, holderOfC string
		want                 []string
	}{
		{"one holder", "first", "first", []string{"first"}},
		{"two holders", "first", "second", []string{"first", "second"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := threeAgents(t)
				hold := func(node, holder string) {
					request := agentapi.Apply{ID: holder, By: holder, Host: "elsewhere"}
					if _, err := p.Agents[node].Apply(t.Context(), request); err != nil {
						t.Fatal(err)
					}
				}
				hold("a", test.holderOfA)
				time.Sleep(agentapi.ApplySilence / 2) // the lease on c expires later than that on a
				hold("c", test.holderOfC)

				var said []string
				report := func(format string, args ...any) { said = append(said, fmt.Sprintf(format, args...)) }
				w := &Apply{Platform: p, Want: clustertest.ThreeNodes(), Step: report}
				_, done, err := w.acquireLease(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				done()
				if !slices.EqualFunc(said, test.want, strings.Contains) {
					t.Errorf("progress = %q, want one line for each of %q", said, test.want)
				}
			})
		})
	}
}

// A request that is in flight when an apply is interrupted must not acquire the lease again after its release.
func TestLeaseStaysReleased(t *testing.T) {
	const delay = leaseRequestTimeout / 2
	tests := []struct {
		name string
		// duration is the time after which the apply is interrupted.
		duration     time.Duration
		wantAcquired bool
	}{
		{"during the first request", delay / 2, false},
		{"during a renewal", delay + leaseRenewInterval + delay/2, true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slow := &clustertest.Agent{OnApply: func(request agentapi.Apply) {
					if !request.Over {
						time.Sleep(delay)
					}
				}}
				p := &clustertest.Platform{Agents: map[string]*clustertest.Agent{"a": slow}}
				p.Serve(t)
				ctx, cancel := context.WithTimeout(t.Context(), test.duration)
				defer cancel()
				w := &Apply{Platform: p, Want: clustertest.ThreeNodes(), Step: func(string, ...any) {}}
				_, done, err := w.acquireLease(ctx)
				acquired := err == nil
				if acquired {
					<-ctx.Done()
					done()
				}
				if acquired != test.wantAcquired {
					t.Fatalf("acquired = %t, want %t; the error is %v", acquired, test.wantAcquired, err)
				}

				// This request is delayed too, so an abandoned one arrives before it.
				next := agentapi.Apply{ID: "next", Host: "elsewhere"}
				holder, err := slow.Apply(t.Context(), next)
				if err != nil || holder.ID != next.ID {
					t.Errorf("the next apply finds the holder %+v and the error %v", holder, err)
				}
			})
		})
	}
}

// An apply that was killed on another machine blocks others until its lease expires. An apply that loses its lease is
// canceled.
func TestLeaseExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := threeAgents(t)
		w := &Apply{Platform: p, Want: clustertest.ThreeNodes(), Step: func(string, ...any) {}}
		for _, a := range p.Agents {
			if _, err := a.Apply(t.Context(), agentapi.Apply{ID: "dead", By: "ops elsewhere", Host: "elsewhere", PID: 1}); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		ctx, done, err := w.acquireLease(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer done()
		if took := time.Since(began); took < agentapi.ApplySilence || took > agentapi.ApplySilence+2*leasePollInterval {
			t.Errorf("it waited for %v", took)
		}
		a := p.Agents["a"]
		a.Set(func(*agentapi.Status) { a.Applying = agentapi.Applying{ID: "other", By: "somebody"} })
		<-ctx.Done()
		if err := context.Cause(ctx); !errors.Is(err, errLeaseLost) || !strings.Contains(err.Error(), "somebody") {
			t.Errorf("%v", err)
		}
	})
}

// The lease of an apply that was killed on this machine is taken over immediately.
func TestLeaseOfExitedProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := threeAgents(t)
		w := &Apply{Platform: p, Want: clustertest.ThreeNodes(), Step: func(string, ...any) {}}
		for _, a := range p.Agents {
			if _, err := a.Apply(t.Context(), agentapi.Apply{ID: "dead", Host: self().Host, PID: 1 << 30}); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		_, done, err := w.acquireLease(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		done()
		if took := time.Since(began); took > 0 {
			t.Errorf("it waited for %v", took)
		}
		if now := p.Agents["a"].Applying; now.ID != "" {
			t.Errorf("lease after its release: %+v", now)
		}
	})
}

// An agent that was down returns with the lease of an interrupted apply. This fails if renew ignores lease.held.
func TestRevivedLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := threeAgents(t)
		w := &Apply{Platform: p, Want: clustertest.ThreeNodes(), Step: func(string, ...any) {}}
		w.members.setUnavailable("c", errors.New("it is stopped"))
		ctx, done, err := w.acquireLease(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer done()
		if _, err := p.Agents["c"].Apply(ctx, agentapi.Apply{ID: "interrupted", Host: "elsewhere"}); err != nil {
			t.Fatal(err)
		}
		w.members.setUnavailable("c", nil)
		start := time.Now()
		if err := w.lease.confirm(ctx); err != nil || ctx.Err() != nil {
			t.Fatal(err, context.Cause(ctx))
		}
		if waited := time.Since(start); waited < agentapi.ApplySilence {
			t.Errorf("with only half of the agents, it continued after %v", waited)
		}
	})
}
