// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

func writeObjects(t *testing.T, m *kv.StateMachine, ops ...kv.TxnOp) {
	t.Helper()
	cmd, err := kv.ChangeObjects(ops...)
	if err != nil {
		t.Fatal(err)
	}
	_, err = m.Apply(kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}, cmd))
	if err != nil {
		t.Fatal(err)
	}
}

// randomObject returns a token, a role or a policy. Its links may name objects that do not exist.
func randomObject(r *rand.Rand) *kv.Object {
	id := fmt.Sprint(r.IntN(3))
	links := fmt.Appendf(nil, `{"AccessorID": %q, "Policies": [{"ID": "%d"}], "Roles": [{"ID": "%d"}]}`, id, r.IntN(3), r.IntN(3))
	rules := fmt.Sprintf(`key "%d" { policy = %q }`, r.IntN(2), []string{"read", "deny"}[r.IntN(2)])
	return []*kv.Object{
		{Name: TokenPrefix + id, Alias: fmt.Sprint(r.IntN(3)), JSON: links},
		{Name: TokenPrefix + AnonymousID, JSON: links},
		{Name: RolePrefix + id, JSON: links},
		{Name: PolicyPrefix + id, JSON: fmt.Appendf(nil, `{"ID": %q, "Rules": %[2]q, "Hash": %[2]q}`, id, rules)},
	}[r.IntN(4)]
}

// A cache never changes a decision, also for a request that holds an earlier state. The test fails if the recorder skips
// missing objects.
func TestCacheChangesNoDecision(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 1))
	m := kv.New()
	var cached Authority
	for step := range 500 {
		earlier := m.Catalog()
		o := randomObject(r)
		op := kv.ACL.Set(o)
		if r.IntN(3) == 0 {
			op = kv.ACL.Delete(o.Name)
		}
		writeObjects(t, m, op)
		for _, alias := range []string{"", "0", "1", "2"} {
			for _, state := range []kv.Catalog{m.Catalog(), earlier}[:r.IntN(3)] {
				decide := func(a *Authority) string {
					id, err := a.ResolveHash(state, alias, step%100 < 50)
					if err != nil {
						return err.Error()
					}
					return fmt.Sprint(id.Accessor, id.May(aclrules.Key, "0", aclrules.Read), id.May(aclrules.Key, "1", aclrules.Read))
				}
				got := decide(&cached)
				want := decide(new(Authority))
				if got != want {
					t.Fatalf("step %d, token %q: got %s, want %s", step, alias, got, want)
				}
			}
		}
	}
}

// The test fails without sweepLocked, and if a new ACL index alone invalidates an identity.
func TestTokenPerTask(t *testing.T) {
	t.Parallel()
	const lasting = 100
	m := kv.New()
	var a Authority
	resolve := func(i int) *Identity {
		id, err := a.ResolveHash(m.Catalog(), fmt.Sprint(i), false)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	var first []*Identity
	for i := range 20 * lasting {
		name := fmt.Sprint(TokenPrefix, i)
		writeObjects(t, m, kv.ACL.Set(&kv.Object{Name: name, Alias: fmt.Sprint(i), JSON: []byte("{}")}))
		first = append(first, resolve(i))
		if i >= lasting {
			writeObjects(t, m, kv.ACL.Delete(name))
		}
	}
	for i := range lasting {
		if resolve(i) != first[i] {
			t.Fatalf("token %d was resolved again", i)
		}
	}
	if len(a.mu.known) > 3*lasting {
		t.Errorf("%d identities are cached for %d tokens", len(a.mu.known), lasting)
	}
}
