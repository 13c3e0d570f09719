// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

var plainRole = declaration{roleType, map[string]any{"name": "SPACE"}}

// refresh reads a resource in a process of its own.
func (h handOver) refresh(c change) change {
	resp, err := h.start().ReadResource(h.t.Context(), &tfprotov6.ReadResourceRequest{TypeName: c.kind, CurrentState: h.encode(c.state), Private: c.private})
	h.must(err)
	h.accept(resp.Diagnostics)
	c.private = resp.Private
	c.state, err = resp.NewState.Unmarshal(c.config.Type())
	h.must(err)
	return c
}

// destroy refreshes a resource and destroys it, as the apply of a state does whose configuration no longer has it.
func (h handOver) destroy(c change) {
	c = h.refresh(c)
	c.config = c.null()
	h.apply(h.start(), c)
}

// attribute returns a string of a resource's state, or the empty string.
func (h handOver) attribute(c change, name string) (text string) {
	var all map[string]tftypes.Value
	h.must(c.state.As(&all))
	if v, ok := all[name]; ok {
		h.must(v.As(&text))
	}
	return text
}

// imported imports the object of another resource, and applies the plan that follows.
func (h handOver) imported(other change) change { return h.importedWith("", other) }

// importedWith is imported with a mode at the start of the ID.
func (h handOver) importedWith(mode string, other change) change {
	id := mode + h.address + "#"
	for _, name := range []string{"id", "accessor_id", "key", "prefix"} { // a resource has one of them
		id += h.attribute(other, name)
	}
	resp, err := h.start().ImportResourceState(h.t.Context(), &tfprotov6.ImportResourceStateRequest{TypeName: other.kind, ID: id})
	h.must(err)
	h.accept(resp.Diagnostics)
	c := other
	c.private = resp.ImportedResources[0].Private
	c.state, err = resp.ImportedResources[0].State.Unmarshal(c.config.Type())
	h.must(err)
	return h.update(c)
}

// update refreshes a resource, and applies its plan unless that is empty.
func (h handOver) update(c change) change {
	c = h.refresh(c)
	process := h.start()
	planned := h.plan(process, c)
	h.accept(planned.Diagnostics)
	state, err := planned.PlannedState.Unmarshal(c.config.Type())
	h.must(err)
	if state.Equal(c.state) {
		return c
	}
	return h.execute(process, c, planned)
}

// withoutClaim returns a resource as 0.6.0 has stored it.
func (h handOver) withoutClaim(c change) change {
	var all map[string]tftypes.Value
	h.must(c.state.As(&all))
	all["claim_time"] = tftypes.NewValue(tftypes.String, nil)
	c.state = tftypes.NewValue(c.state.Type(), all)
	return c
}

// losingFirstUpdate returns the address of a proxy for the engine, which drops the response to the first update of an ACL object.
func (h handOver) losingFirstUpdate() string {
	engine, err := url.Parse(h.address)
	h.must(err)
	proxy := httputil.NewSingleHostReverseProxy(engine)
	var lost atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		updates := r.Method == http.MethodPut && uuids.Valid(path.Base(r.URL.Path))
		if updates && !lost.Swap(true) {
			proxy.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, r)
	}))
	h.t.Cleanup(server.Close)
	return server.URL
}

// TestHandOverBetweenStates lets a second state take an object. The first one's destruction leaves it, and the second one's
// deletes it. It fails if remove sends no claim, or a refresh records no ceded keys.
func TestHandOverBetweenStates(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	h := newHandOver(t)
	method := plainMethod(t)
	key, prefix := declaredKey("p/a", "1"), declaredPrefix("p/", map[string]string{"a": "1"})
	for _, d := range []declaration{key, prefix, plainPolicy, plainRole, plainToken, method, plainRule} {
		ways := []string{"adopted", "imported", "adopted from 0.6.0"}
		if strings.HasPrefix(d.kind, kvType) {
			ways = ways[:2]
		}
		for _, way := range ways {
			t.Run(d.kind+"/"+way, func(t *testing.T) {
				h := h.in(t)
				if d.kind == ruleType {
					h.created(method)
				}
				without := h.objects()
				former := h.created(d)
				with := h.objects()
				var next change
				if way == "imported" {
					next = h.imported(former)
				} else {
					next = h.created(d)
				}
				if way == "adopted from 0.6.0" {
					former = h.withoutClaim(former)
				}
				h.destroy(former)
				if diff := cmp.Diff(with, h.objects()); diff != "" {
					t.Errorf("after the former destruction:\n%s", diff)
				}
				h.destroy(next)
				if diff := cmp.Diff(without, h.objects()); diff != "" {
					t.Errorf("after the last destruction:\n%s", diff)
				}
			})
		}
	}

	t.Run("an edit by hand neither removes a claim nor prevents a revocation", func(t *testing.T) {
		h := h.in(t)
		former, next := h.created(plainToken), h.created(plainToken)
		_, err := h.admin.UpdateACLToken(t.Context(), api.ACLToken{AccessorID: h.attribute(next, "accessor_id"), Description: "edited"})
		h.must(err)
		h.destroy(former)
		h.requireObjects("token edited[] []")
		next.config = next.null()
		h.apply(h.start(), next) // with a plan from before the edit
		h.requireObjects()
	})

	// It fails without Adoptions.Release.
	for _, d := range []declaration{plainPolicy, plainToken, plainRule} {
		t.Run(d.kind+"/the response to the claim is lost", func(t *testing.T) {
			h := h.in(t)
			h.created(method)
			former := h.created(d)
			want := h.objects()
			h.created(d.with("endpoints", map[string]string{"a": h.losingFirstUpdate()}))
			h.destroy(former)
			if diff := cmp.Diff(want, h.objects()); diff != "" {
				t.Error(diff)
			}
		})
	}

	t.Run("a former resource does not rename the object", func(t *testing.T) {
		h := h.in(t)
		former := h.created(plainPolicy)
		h.created(plainPolicy)
		former.config = h.declare(plainPolicy.with("name", "SPACE-renamed")).config
		process := h.start()
		planned := h.plan(process, former)
		resp, err := process.ApplyResourceChange(t.Context(), &tfprotov6.ApplyResourceChangeRequest{TypeName: former.kind,
			Config: h.encode(former.config), PriorState: h.encode(former.state), PlannedState: planned.PlannedState})
		h.must(err)
		if said := refusals(resp.Diagnostics); !strings.Contains(said, "Another resource has adopted it") {
			t.Errorf("the update says: %s", said)
		}
		h.requireObjects(`policy operator = "read"`)
	})
}

// TestHandOverOfChangedKeys lets a second state take a key and change it before the first one is refreshed. The changes fail
// without recreation, and the import with the value without PlanIndex.
func TestHandOverOfChangedKeys(t *testing.T) {
	t.Parallel()
	h := newHandOver(t)
	get := func(h handOver) api.KVPair { // it is zero if the key is missing
		pairs, _, err := h.admin.List(h.t.Context(), h.space+"/", api.Read{})
		h.must(err)
		return append(pairs, api.KVPair{})[0]
	}
	for kind, declared := range map[string]func(value string) declaration{
		"key":    func(value string) declaration { return declaredKey("p/a", value).with("flags", 7) },
		"prefix": func(value string) declaration { return declaredPrefix("p/", map[string]string{"a": value}) },
	} {
		changed := func(h handOver, c change) change {
			c.config = h.declare(declared("2")).config
			return c
		}
		for _, tc := range []struct {
			name, value string
			take        func(h handOver, former change) change
		}{
			{"imported with its value", "1", func(h handOver, former change) change { return h.importedWith("with-values:", former) }},
			{"imported with another value", "2", func(h handOver, former change) change { return h.imported(changed(h, former)) }},
			{"imported and changed", "2", func(h handOver, former change) change {
				return h.update(changed(h, h.importedWith("with-values:", former)))
			}},
			{"adopted and changed", "2", func(h handOver, _ change) change { return h.update(changed(h, h.created(declared("1")))) }},
		} {
			t.Run(kind+"/"+tc.name, func(t *testing.T) {
				h := h.in(t)
				h.must(h.admin.Put(t.Context(), h.space+"/p/a", []byte("1"), api.Write{Flags: 7}))
				former := h.created(declared("1"))
				next := tc.take(h, former)
				if again := h.update(next); !again.state.Equal(next.state) {
					t.Errorf("the next plan changes %s to %s", next.state, again.state)
				}
				h.destroy(h.refresh(former))
				if pair := get(h); string(pair.Value) != tc.value || pair.Flags != 7 {
					t.Errorf("after the former destruction, the key is %+v", pair)
				}
				h.destroy(next)
				h.requireObjects()
			})
		}

		t.Run(kind+"/an edit by hand does not prevent the deletion", func(t *testing.T) {
			h := h.in(t)
			h.created(declared("1"))
			owner := h.created(declared("1"))
			h.must(h.admin.Put(t.Context(), h.space+"/p/a", []byte("edited"), api.Write{}))
			h.destroy(owner)
			h.requireObjects()
		})
	}

	t.Run("a value that fits into no transaction is adopted", func(t *testing.T) {
		h := h.in(t)
		large := declaredKey("p/a", strings.Repeat("x", api.MaxTxnBytes))
		former := h.created(large)
		h.importedWith("with-values:", former)
		h.destroy(former)
		if size := len(get(h).Value); size != api.MaxTxnBytes {
			t.Errorf("the value has %d bytes", size)
		}
	})
}

// TestHandOverToUnknownName renames a resource whose new name or cluster_id the plan does not know, so that its destruction comes
// first. The policy fails without vacantID, and the auth method without Intent.MayOwn.
func TestHandOverToUnknownName(t *testing.T) {
	t.Parallel()
	h := newHandOver(t)

	t.Run("a policy keeps its links", func(t *testing.T) {
		h := h.in(t)
		former := h.created(plainPolicy)
		h.created(plainRole.with("policies", []string{"SPACE"}))
		former.config = former.null()
		process := h.start()
		h.apply(process, former)
		h.requireObjects("role []")
		h.apply(process, h.declare(plainPolicy))
		h.requireObjects(`policy operator = "read"`, "role ["+h.space+"]")
	})

	t.Run("an auth method is refused", func(t *testing.T) {
		h := h.in(t)
		method := plainMethod(t)
		former := h.created(method)
		former.config = former.null()
		for _, next := range []declaration{method.unknown("name"), method.unknown("location").unknown("cluster_id")} {
			if said := h.said(former, h.declare(next)); !strings.Contains(said, "cannot move") || !strings.Contains(said, "-target") {
				t.Errorf("the move to %v is not refused with a remedy: %s", next, said)
			}
		}
	})
}
