// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A guardedState is a partition behind a quota, as on a leader.
type guardedState struct {
	t      *testing.T
	quota  *Quota
	state  *kv.StateMachine
	claims *Claims
}

func addPartition(t *testing.T, q *Quota) guardedState {
	p := guardedState{t: t, quota: q, state: kv.New()}
	p.claims = q.Add(p.state, func(context.Context) (PrefixReport, error) { return p.claims.Report(), nil })
	p.expect(true, kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}, p.service("n", "web", ""), kv.NewSession(&kv.Session{ID: "s", Node: "n"}))
	return p
}

// write applies a command if the quota admits it, and reports whether it did.
func (p guardedState) write(cmd kv.Command) bool {
	p.t.Helper()
	encoded := kv.AppendCommand(nil, &cmd)
	claim, err := p.claims.Check(encoded)
	if claim != nil {
		err = p.claims.Decide(p.t.Context(), []*Claim{claim})[0]
		if err == nil {
			defer claim.Release()
		}
	}
	if errors.Is(err, ErrQuota) {
		return false
	} else if err != nil {
		p.t.Fatal(err)
	}
	if results, err := p.state.Apply(kv.AppendBatch(nil, cmd)); err != nil || !results[0].OK {
		p.t.Fatalf("%v %q: %+v, %v", cmd.Op, cmd.Key, results, err)
	}
	return true
}

func (p guardedState) expect(admitted bool, cmds ...kv.Command) {
	p.t.Helper()
	for i, cmd := range cmds {
		if p.write(cmd) != admitted {
			p.t.Fatalf("command %d (%v %q): want admitted = %t", i, cmd.Op, cmd.Key, admitted)
		}
	}
}

func (p guardedState) valid(cmd kv.Command, err error) kv.Command {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
	return cmd
}

func (p guardedState) service(node, name, tag string) kv.Command {
	return p.valid(kv.Register(&api.CatalogRegistration{Node: node, Service: &api.NodeService{Service: name, Tags: []string{tag}}}))
}

func (p guardedState) object(name, method, json string) kv.Command {
	return p.valid(kv.ChangeObjects(kv.ACL.Set(&kv.Object{Name: name, Session: acl.Owner(method), JSON: []byte(json)})))
}

func putBytes(key string, size int) kv.Command {
	return kv.Command{Op: kv.OpPut, Key: key, Value: make([]byte, size)}
}

func txnOf(ops ...kv.TxnOp) kv.Command {
	return kv.Command{Op: kv.OpTxn, Value: kv.AppendTxn(nil, ops)}
}

// fullPartition returns a partition whose keys have filled the quota, and that has the nodes and auth methods "a" to "z".
func fullPartition(t *testing.T) guardedState {
	p := addPartition(t, NewQuota(256<<10, hclog.NewNullLogger()))
	for owner := 'a'; owner <= 'z'; owner++ {
		p.expect(true, p.service(string(owner), "web", ""), p.object(acl.MethodPrefix+string(owner), "", "{}"))
	}
	p.expect(true, putBytes("ballast", 256<<10))
	return p
}

// One owner without a bound leaves a share to the others. Many owners exhaust their reserve, but no other.
func TestReserves(t *testing.T) {
	p, padding, serial := fullPartition(t), strings.Repeat("x", 1000), 0
	name := func() string { serial++; return fmt.Sprintf("%06d", serial) }
	writes := [purposes]func(owner string) kv.Command{
		forLocks: func(owner string) kv.Command {
			return kv.Command{Op: kv.OpLock, Key: owner + "/" + name(), Session: "s", Value: []byte(padding)}
		},
		forSessions: func(owner string) kv.Command {
			return kv.NewSession(&kv.Session{ID: name(), Node: owner, Name: padding})
		},
		forCatalog: func(owner string) kv.Command { return p.service(owner, name(), padding) },
		forLogins:  func(owner string) kv.Command { return p.object(acl.TokenPrefix+name(), owner, padding) },
		forACLs:    func(owner string) kv.Command { return p.object(acl.RulePrefix+name(), owner, padding) },
	}
	p.expect(false, putBytes("new", 0), kv.Command{Op: kv.OpLock, Key: "large", Session: "s", Value: make([]byte, 2000)},
		p.valid(kv.ChangeObjects(kv.Queries.Set(&kv.Object{Name: "q", JSON: []byte("{}")}))),
		txnOf(kv.TxnOp{Verb: kv.VerbLock, Key: "lock", Session: "s"}, kv.TxnOp{Verb: kv.VerbSet, Key: "new"}))
	for of, next := range writes {
		before, limit := p.state.Bytes(), reserveBytes(p.quota.limit)
		for owner := 'a'; owner <= 'z'; owner++ {
			admitted := 0
			for ; p.write(next(string(owner))); admitted++ {
				if p.state.Bytes() > before+2*limit { // the rest is the catalog's indexes
					t.Fatalf("the reserve for %s has no bound", purposeNames[of])
				}
			}
			if admitted == 0 && (owner == 'a' || owner == 'b' && purpose(of) != forACLs) {
				t.Errorf("the reserve for %s had no space for %c", purposeNames[of], owner)
			}
		}
	}
}

// Locks that come and go do not use up their reserve, but the keys that they leave behind do.
func TestLockReserveCountsWhatRemains(t *testing.T) {
	p, value := fullPartition(t), make([]byte, 1000)
	for range 1000 {
		p.expect(true, kv.Command{Op: kv.OpLock, Key: "k", Session: "s", Value: value}, kv.Command{Op: kv.OpDelete, Key: "k"})
	}
	for i := 0; p.write(kv.Command{Op: kv.OpLock, Key: fmt.Sprint("k/", i), Session: "s", Value: value}); i++ {
		if p.expect(true, kv.Command{Op: kv.OpUnlock, Key: fmt.Sprint("k/", i), Session: "s", Value: value}); i > 1000 {
			t.Fatal("locks add keys without a bound")
		}
	}
	p.expect(true, kv.Command{Op: kv.OpDeleteTree})
	p.quota.Measure()
	p.expect(true, putBytes("ballast", 256<<10), kv.Command{Op: kv.OpLock, Key: "k/again", Session: "s", Value: value})
}

func TestPrefixQuota(t *testing.T) {
	q := NewQuota(0, hclog.NewNullLogger())
	p, second := addPartition(t, q), addPartition(t, q)
	limit := func(prefix string, size *string) kv.Command {
		return kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.PrefixQuota + prefix: size}}
	}
	set := func(key string, size int) kv.TxnOp {
		return kv.TxnOp{Verb: kv.VerbSet, Key: key, Value: make([]byte, size)}
	}
	p.expect(true, putBytes("a/1", 933), limit("a/", new("3000")), limit("a/b/", new("500")), limit("empty/", new("1KiB")))
	p.expect(false, putBytes("a/b/1", 500), txnOf(set("a/2", 1000), set("a/3", 1000)))
	second.expect(true, putBytes("a/2", 1933)) // exactly fills the quota
	p.expect(false, putBytes("a/3", 0), putBytes("a/1", 934), putBytes("a/b/1", 0), kv.Command{Op: kv.OpCAS, Key: "a/3"},
		kv.Command{Op: kv.OpLock, Key: "a/3", Session: "s"}, kv.Command{Op: kv.OpUnlock, Key: "a/1", Session: "s", Value: make([]byte, 934)})
	p.expect(true, putBytes("a/1", 933), putBytes("a", 5000), putBytes("b/1", 4933), putBytes("c/1", 0),
		kv.Command{Op: kv.OpLock, Key: "a/1", Session: "s", Value: make([]byte, 933)}, kv.Command{Op: kv.OpUnlock, Key: "a/1", Session: "s", Value: make([]byte, 933)})

	want := []api.PrefixUsage{{Prefix: "b/", DataBytes: 5000}, {Prefix: "a/", DataBytes: 3000, QuotaBytes: 3000}, {Prefix: "a/b/", QuotaBytes: 500}, {Prefix: "empty/", QuotaBytes: 1024}}
	if diff := cmp.Diff(want, q.Prefixes(2)); diff != "" {
		t.Error(diff)
	}
	p.expect(true, limit("a/", new("1")), putBytes("a/1", 10), kv.Command{Op: kv.OpDelete, Key: "a/1"}, limit("a/", nil), putBytes("a/3", 5000))
}

func TestPrefixQuotaIsReported(t *testing.T) {
	for name, tc := range map[string]struct {
		a, b    int // the data of two prefixes with quotas of 1,000 bytes
		highest float64
		why     string
	}{
		"below the threshold": {a: 799, b: 100, highest: 0.799},
		"at the threshold":    {a: 100, b: 800, highest: 0.8, why: "this applies to 1 of the prefixes, and the fullest uses 80 %"},
		"above the quota":     {a: 1500, b: 999, highest: 1.5, why: "this applies to 2 of the prefixes, and the fullest uses 150 %"},
	} {
		q := NewQuota(0, hclog.NewNullLogger())
		const overhead = 67 // of a key with three bytes
		addPartition(t, q).expect(true, putBytes("a/1", tc.a-overhead), putBytes("b/1", tc.b-overhead), putBytes("unlimited/1", 5000),
			kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.PrefixQuota + "a/": new("1000"), settings.PrefixQuota + "b/": new("1000")}})
		var why string
		if p := q.PrefixProblem(); p != nil {
			why = p.Why
		}
		if highest, _ := q.prefixUsage(); highest != tc.highest || why != tc.why {
			t.Errorf("%s: got %v and %q, want %v and %q", name, highest, why, tc.highest, tc.why)
		}
	}
}
