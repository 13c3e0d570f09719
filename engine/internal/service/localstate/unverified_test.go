// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

func claiming(token string) *Caller {
	by := &Caller{Token: token, Claims: &Claims{}}
	by.Claims.Add(aclrules.Service, "app", aclrules.Write)
	return by
}

// resolveUnless implements Config.ResolveCurrent.
func resolveUnless(uninformed *atomic.Bool) func(context.Context, string) (*acl.Identity, error) {
	return func(ctx context.Context, secret string) (*acl.Identity, error) {
		if uninformed.Load() {
			return nil, errUnverified
		}
		return oneToken{}.ResolveToken(ctx, secret)
	}
}

func serviceWithCheck(t *testing.T, id, check string) servicedef.Service {
	s, err := servicedef.ParseService(fmt.Appendf(nil, `{"ID": %q, "Name": "app", "Check": {"CheckID": %q, "TTL": "1h", "Status": "passing"}}`, id, check))
	must(t, err)
	return s
}

// Whatever a refused token changes, and whenever the node restarts, the catalog keeps its entries.
func TestRefusedChangesAreUndone(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			var uninformed atomic.Bool
			c, rnd := newMemory(t), rand.New(rand.NewPCG(seed, 0))
			cfg := Config{
				Node: "n", Dir: t.TempDir(), Catalog: c, ACLs: oneToken{}, ResolveCurrent: resolveUnless(&uninformed), Logger: hclog.NewNullLogger(),
				Definitions: definitions(`{"name": "file", "token": "valid", "check": {"id": "f", "ttl": "1h"}}`),
			}
			a, err := Open(cfg)
			must(t, err, a.AddService(t.Context(), serviceWithCheck(t, "x", "c"), false, nil), a.AddService(t.Context(), serviceWithCheck(t, "y", "d"), false, nil))
			synctest.Wait()
			before := c.String()
			uninformed.Store(true)
			for range 12 {
				id, check := []string{"x", "X", "y", "z", "file"}[rnd.IntN(5)], []string{"c", "C", "d", "e", "f"}[rnd.IntN(5)]
				ctx, by := t.Context(), claiming("invented")
				switch rnd.IntN(6) { // many of these are invalid
				case 0:
					_ = a.AddService(ctx, serviceWithCheck(t, id, check), rnd.IntN(2) == 0, by)
				case 1:
					_ = a.RemoveService(ctx, id, by)
				case 2:
					_ = a.RemoveCheck(ctx, check, by)
				case 3:
					_ = a.Update(ctx, check, api.HealthWarning, "", by)
				case 4:
					_ = a.Maintain(ctx, []string{id, ""}[rnd.IntN(2)], true, "", by)
				default:
					must(t, a.Close(ctx))
					a, err = Open(cfg)
					must(t, err)
				}
				want(t, c, fmt.Sprintf("seed %d, before the verification", seed), before)
			}
			must(t, a.AddService(t.Context(), serviceWithCheck(t, "zz", "zz"), false, claiming("valid")))
			uninformed.Store(false)
			time.Sleep(2 * retryAfter)
			want(t, c, fmt.Sprintf("seed %d", seed), strings.Replace(before, " c=", " zz c=", 1)+" zz=passing")
			if token := a.mu.services["file"].token; token != "valid" {
				t.Errorf("seed %d: the definition has the token %q", seed, token)
			}
			must(t, a.Close(t.Context()))
		})
	}
}

// The test fails without verifyFor.
func TestAuthorizedChangeIsNotUndone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		c.away.Store(true)
		a := start(t, c, Config{ResolveCurrent: resolveUnless(new(atomic.Bool))})
		must(t, a.AddService(t.Context(), serviceWithCheck(t, "x", "refused"), false, claiming("invented")),
			a.AddService(t.Context(), serviceWithCheck(t, "x", "authorized"), false, &Caller{Token: "valid"}))
		c.away.Store(false)
		time.Sleep(2 * retryAfter)
		want(t, c, "after the outage", "x authorized=passing")
	})
}

// Among refused changes, the authorized ones have the same result as they have alone, unless they fail at once.
func TestUndoSparesAuthorizedChanges(t *testing.T) {
	for seed := range uint64(300) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 0))
			mixed, alone := newMemory(t), newMemory(t)
			cfg := Config{ResolveCurrent: resolveUnless(&mixed.away), Definitions: definitions(`{"name": "file", "check": {"id": "f", "ttl": "1h"}}`)}
			a, model := start(t, mixed, cfg), start(t, alone, cfg)
			mixed.away.Store(true)
			for range 8 {
				id, check, op := []string{"x", "y", "file"}[rnd.IntN(3)], []string{"c", "d", "f"}[rnd.IntN(3)], rnd.IntN(5)
				change := func(a *Agent, by *Caller) error {
					switch ctx := t.Context(); op {
					case 0:
						return a.AddService(ctx, serviceWithCheck(t, id, check), false, by)
					case 1:
						return a.RemoveService(ctx, id, by)
					case 2:
						return a.RemoveCheck(ctx, check, by)
					case 3:
						return a.Update(ctx, check, api.HealthWarning, "", by)
					default:
						return a.Maintain(ctx, id, true, "", by)
					}
				}
				if valid := (&Caller{Token: "valid"}); rnd.IntN(3) == 0 {
					_ = change(a, claiming("invented")) // it may be invalid
				} else if change(a, valid) == nil {
					must(t, change(model, valid))
				}
			}
			mixed.away.Store(false)
			time.Sleep(2 * compareEvery) // only a full comparison removes a check that has moved to a service that is gone
			want(t, mixed, fmt.Sprintf("seed %d", seed), alone.String())
		})
	}
}

// Only a permitted change of an unverified service waits for the verification, and only briefly.
func TestVerificationDelaysLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := start(t, newMemory(t), Config{ResolveCurrent: func(ctx context.Context, _ string) (*acl.Identity, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		a.mu.Lock()
		a.claimLocked(claiming("invented"), "x")
		a.mu.Unlock()
		begin := time.Now()
		denied := a.AddService(t.Context(), serviceWithCheck(t, "x", "c"), false, &Caller{Permit: func(Owners) error { return acl.ErrDenied }})
		blocked := a.AddService(t.Context(), serviceWithCheck(t, "x", "c"), false, &Caller{})
		if !errors.Is(denied, acl.ErrDenied) || !errors.Is(blocked, errUndoable) || time.Since(begin) != leaderWait {
			t.Errorf("after %v, the errors are %v and %v", time.Since(begin), denied, blocked)
		}
	})
}

// A refused change does not get another service deregistered whose alias follows it.
func TestUnverifiedFailureReapsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		a := start(t, c, Config{ResolveCurrent: resolveUnless(&c.away)})
		follower, err := servicedef.ParseService([]byte(`{"Name": "y", "Check": {"AliasService": "x", "DeregisterCriticalServiceAfter": "1m"}}`))
		must(t, err, a.AddService(t.Context(), serviceWithCheck(t, "x", "c"), false, nil), a.AddService(t.Context(), follower, false, nil))
		time.Sleep(retryAfter)
		before := c.String()
		c.away.Store(true)
		must(t, a.Update(t.Context(), "c", api.HealthCritical, "", claiming("invented")))
		time.Sleep(5*time.Minute + time.Second)
		c.away.Store(false)
		time.Sleep(time.Minute)
		want(t, c, "after the verification", before)
	})
}

func TestClaimsAreBounded(t *testing.T) {
	u := &unverified{}
	for i := range maxClaimBytes {
		u = u.with(claim{Token: "valid", Service: fmt.Sprint(i)})
	}
	a := &Agent{cfg: Config{ResolveCurrent: oneToken{}.ResolveToken}}
	if err := a.checkClaims(t.Context(), u, nil); len(u.Claims) > 0 || err == nil {
		t.Errorf("%d claims remain, and the verdict is %v", len(u.Claims), err)
	}
}
