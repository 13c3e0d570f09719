// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// tokenLog is a catalog that records the token with which each entry was last written.
type tokenLog struct {
	*memory
	mu   sync.Mutex
	used map[string]string
}

func (c *tokenLog) Register(ctx context.Context, r api.CatalogRegistration, token string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Service != nil {
		c.used[r.Service.ID] = token
	}
	for _, check := range r.Checks {
		c.used[check.CheckID] = token
	}
	return c.memory.Register(ctx, r, token)
}

func TestChoiceOfTokens(t *testing.T) {
	for name, tc := range map[string]struct {
		tokens         acl.Config
		file, overHTTP string // for the services without a token
	}{
		"all":     {acl.Config{RegistrationToken: "files", DefaultToken: "default", AgentToken: "agent"}, "files", "default"},
		"default": {acl.Config{DefaultToken: "default", AgentToken: "agent"}, "default", "default"},
		"agent":   {acl.Config{AgentToken: "agent"}, "agent", ""},
		"none":    {},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := Config{Node: "n", Dir: t.TempDir(), Tokens: tc.tokens, Logger: hclog.NewNullLogger()}
			cfg.Definitions = definitions(`{"name": "plain"}`, `{"name": "defined", "token": "of-file", "check": {"ttl": "1h"}}`)
			cfg.Definitions.Checks = []json.RawMessage{[]byte(`{"id": "disk", "ttl": "1h"}`), []byte(`{"id": "own", "service_id": "plain", "ttl": "1h", "token": "of-file-check"}`)}
			run := func(do func(*Agent)) map[string]string {
				c := &tokenLog{memory: newMemory(t), used: map[string]string{}}
				cfg.Catalog = c
				a, err := Open(cfg)
				must(t, err)
				do(a)
				synctest.Wait()
				must(t, a.Close(t.Context()))
				return c.used
			}
			want := map[string]string{
				"plain": tc.file, "defined": "of-file", "service:defined": "of-file", "disk": "", "own": "of-file-check",
				"app": "of-app", "service:app": "of-app", "added": "of-check", "unnamed": tc.overHTTP, "_service_maintenance:app": "of-operator",
			}
			got := run(func(a *Agent) {
				app, err := servicedef.ParseService([]byte(`{"Name": "app", "Token": "of-body", "Check": {"TTL": "1h", "Token": "of-body"}}`))
				must(t, err, a.AddService(t.Context(), app, false, &Caller{Token: "of-app"}),
					a.AddService(t.Context(), servicedef.Service{NodeService: api.NodeService{Service: "unnamed"}}, false, &Caller{Token: tc.tokens.DefaultToken}),
					a.AddCheck(t.Context(), servicedef.Check{Name: "added", ServiceID: "app", Status: api.HealthPassing}, &Caller{Token: "of-check"}),
					a.Maintain(t.Context(), "app", true, "", &Caller{Token: "of-operator"}))
			})
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s: %s", name, diff)
			}
			want["_service_maintenance:app"] = "of-app"
			if diff := cmp.Diff(want, run(func(*Agent) {})); diff != "" {
				t.Errorf("%s, after a restart: %s", name, diff)
			}

			files, _ := filepath.Glob(filepath.Join(cfg.Dir, "*"))
			for _, file := range files {
				text, err := os.ReadFile(file)
				info, errStat := os.Stat(file)
				must(t, err, errStat)
				for _, secret := range []string{"of-file", "of-body", "of-operator", `"files"`, `"default"`, `"agent"`} {
					if strings.Contains(string(text), secret) || info.Mode().Perm() != 0o600 {
						t.Errorf("%s: a file with mode %v contains %s", name, info.Mode(), text)
					}
				}
			}
		})
	}
}

// oneToken is a cluster whose only token is "valid".
type oneToken struct{ settings kv.Settings }

func (c oneToken) Enforcement() acl.Enforcement { return acl.EnforcementOf(c.settings) }

func (oneToken) ResolveToken(_ context.Context, secret string) (*acl.Identity, error) {
	if secret != "valid" {
		return nil, acl.ErrUnknown
	}
	return acl.Manager(secret), nil
}

func TestInsufficientTokensAreReported(t *testing.T) {
	for want, stored := range map[health.Kind]kv.Settings{
		health.Services: {Founded: formatlevel.V9},
		"":              {Founded: formatlevel.V9, Set: map[string]string{settings.EnforceAgentTokens: "false"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			const good = `{"name": "good", "token": "valid"}`
			a := start(t, newMemory(t), Config{ACLs: oneToken{stored}, Definitions: definitions(good, `{"name": "bad", "token": "hunter2"}`)})
			time.Sleep(compareEvery)
			var got api.Problem
			if found := a.Problems(); len(found) > 0 {
				got = found[0]
			}
			if got.Kind != string(want) || strings.Contains(got.Why, `"bad"`) != (want != "") || strings.Contains(got.Why, "good") || strings.Contains(got.Why, "hunter2") {
				t.Errorf("%+v: the problem is %+v, want one of kind %q", stored, got, want)
			}
			must(t, a.SetDefinitions(t.Context(), definitions(good, `{"name": "bad", "token": "valid"}`)))
			if found := a.Problems(); len(found) > 0 {
				t.Errorf("after a reload: %v", found)
			}
		})
	}
}

// guarded is a catalog that accepts only the token "valid".
type guarded struct{ *memory }

func (c guarded) Register(ctx context.Context, r api.CatalogRegistration, token string) error {
	if token != "valid" {
		return &Rejection{Err: acl.ErrUnknown}
	}
	return c.memory.Register(ctx, r, token)
}

// A refused service must reach the catalog together with its checks. Without its failing check, it would count as healthy.
func TestRefusedChecksReturnWithTheirService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withToken := func(token string) servicedef.Definitions {
			return definitions(`{"name": "web", "token": "` + token + `", "check": {"ttl": "1h"}}`)
		}
		c := newMemory(t)
		a, err := Open(Config{Node: "n", Catalog: guarded{c}, Definitions: withToken("deleted"), Logger: hclog.NewNullLogger()})
		must(t, err)
		synctest.Wait()
		must(t, a.SetDefinitions(t.Context(), withToken("valid")))
		synctest.Wait()
		got, err := c.Own(t.Context())
		must(t, err, a.Close(t.Context()))
		if len(got.Services) != 1 || len(got.Checks) != 1 {
			t.Errorf("the catalog has the services %v and the checks %v, want one of each", got.Services, got.Checks)
		}
	})
}

// countedLookups counts the calls of ResolveToken.
type countedLookups struct {
	oneToken
	calls *atomic.Int32
}

func (c countedLookups) ResolveToken(ctx context.Context, secret string) (*acl.Identity, error) {
	c.calls.Add(1)
	return c.oneToken.ResolveToken(ctx, secret)
}

// Without enforcement, every node of a cluster may have services without a token for as long as they run.
func TestNoAuditWithoutEnforcement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		start(t, newMemory(t), Config{ACLs: countedLookups{calls: &calls}, Definitions: definitions(`{"name": "web"}`)})
		time.Sleep(3 * compareEvery)
		if got := calls.Load(); got != 0 {
			t.Errorf("the token was resolved %d times", got)
		}
	})
}
