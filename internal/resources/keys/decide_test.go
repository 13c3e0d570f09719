// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keys

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestJudge(t *testing.T) {
	pair := api.KVPair{Key: "k", Value: []byte("old"), Flags: 7, ModifyIndex: 2}
	had := func(h Held) map[string]Held { return map[string]Held{"k": h} }
	want := func(v Value) map[string]Value { return map[string]Value{"k": v} }
	shown, stale := had(Held{Index: 2, Data: pair.Value}), had(Held{Index: 1, Data: []byte("older")})
	same, other := want(Value{Data: pair.Value}), want(Value{Data: []byte("new")})
	none, nothing := map[string]Held{}, map[string]Value{}
	prefix := Scope{Prefix: true}
	for name, tc := range map[string]struct {
		Change
		// restored is the verdict if the key is unchanged since a restore.
		verdict, restored verdict
	}{
		"unchanged":                       {Change{Had: shown, Want: same}, untouched, untouched},
		"changed":                         {Change{Had: shown, Want: other}, write, write},
		"changed, but written meanwhile":  {Change{Had: stale, Want: other}, refuse, overwrite},
		"written meanwhile as configured": {Change{Had: stale, Want: same}, untouched, untouched},
		"added, but written meanwhile":    {Change{Had: none, Want: other}, refuse, overwrite},
		"newly declared":                  {Change{Had: had(Held{Index: 2, Hidden: true, Undeclared: true}), Want: same}, adopt, adopt},
		"imported by name":                {Change{Had: had(Held{Index: 2, Hidden: true}), Want: same, Imported: true}, adopt, adopt},
		"imported with its value":         {Change{Had: shown, Want: same, Imported: true}, adopt, adopt},
		"imported and ignored":            {Change{Had: shown, Want: want(Value{Keep: true}), Imported: true}, adopt, adopt},
		"ignored":                         {Change{Had: stale, Want: want(Value{Keep: true})}, untouched, untouched},
		"never shown":                     {Change{Had: none, Want: nothing}, untouched, untouched},
		"only the flags change":           {Change{Had: shown, Want: want(Value{Keep: true, Flags: new(uint64)})}, write, write},
		"kept, but written meanwhile":     {Change{Had: stale, Want: want(Value{Keep: true, Flags: &pair.Flags})}, refuse, overwrite},
		"removed":                         {Change{Had: shown, Want: nothing}, remove, remove},
		"removed, but written meanwhile":  {Change{Had: stale, Want: nothing}, refuse, refuse},

		"created with its value":    {Change{Want: same}, adopt, adopt},
		"created with other flags":  {Change{Want: want(Value{Data: pair.Value, Flags: new(uint64)})}, refuse, overwrite},
		"created with an unknown":   {Change{Want: want(Value{Data: pair.Value, Unknown: true})}, refuse, overwrite},
		"created without declaring": {Change{Want: nothing}, refuse, untouched},

		"destroyed":                         {Change{Had: shown}, remove, remove},
		"destroyed, but written meanwhile":  {Change{Had: stale}, refuse, refuse},
		"destroyed after an adoption":       {Change{Had: had(Held{Index: 1, Data: pair.Value})}, relinquish, relinquish},
		"destroyed after a refresh of that": {Change{Had: shown, Ceded: Ceded{"k": true}}, relinquish, relinquish},
		"write-only and written meanwhile":  {Change{Had: had(Held{Index: 1, Hidden: true})}, relinquish, relinquish},
		"undeclared and written meanwhile":  {Change{Scope: prefix, Had: had(Held{Index: 1, Hidden: true})}, refuse, refuse},
		"tainted":                           {Change{Scope: prefix, Had: had(Held{Data: pair.Value})}, remove, remove},
		"tainted and undeclared":            {Change{Scope: prefix, Had: had(Held{Hidden: true})}, remove, remove},
		"tainted, but written in between":   {Change{Scope: prefix, Had: had(Held{Data: []byte("older")})}, refuse, refuse},
	} {
		if got := tc.judge(pair, nil); got != tc.verdict {
			t.Errorf("%s: got the verdict %d, want %d", name, got, tc.verdict)
		}
		if got := tc.judge(pair, &api.Restored{Indexes: map[string]uint64{"": 2}}); got != tc.restored {
			t.Errorf("%s, after a restore: got the verdict %d, want %d", name, got, tc.restored)
		}
	}
}

func TestCeded(t *testing.T) {
	had, was := Held{Index: 5, Data: []byte("v")}, Ceded{"k": true}
	for name, tc := range map[string]struct {
		was  Ceded
		had  Held
		pair api.KVPair
		want bool
	}{
		"unchanged":                  {had: had, pair: api.KVPair{Value: had.Data, CreateIndex: 1, ModifyIndex: 5}},
		"adopted":                    {had: had, pair: api.KVPair{Value: had.Data, CreateIndex: 1, ModifyIndex: 6}, want: true},
		"edited":                     {had: had, pair: api.KVPair{CreateIndex: 1, ModifyIndex: 6}},
		"edited by its owner":        {was: was, had: had, pair: api.KVPair{CreateIndex: 1, ModifyIndex: 6}, want: true},
		"restored":                   {was: was, had: had, pair: api.KVPair{Value: had.Data, CreateIndex: 6, ModifyIndex: 6}},
		"adopted and edited":         {had: had, pair: api.KVPair{CreateIndex: 6, ModifyIndex: 8}, want: true},
		"imported after an adoption": {pair: api.KVPair{CreateIndex: 6, ModifyIndex: 7}},
		"used as a lock":             {had: had, pair: api.KVPair{Value: had.Data, CreateIndex: 1, ModifyIndex: 6, LockIndex: 1}},
		"write-only":                 {had: Held{Index: 5, Hidden: true}, pair: api.KVPair{CreateIndex: 1, ModifyIndex: 6}, want: true},
		"imported":                   {had: Held{Hidden: true}, pair: api.KVPair{CreateIndex: 1, ModifyIndex: 6}},
		"undeclared":                 {had: Held{Index: 5, Hidden: true, Undeclared: true}, pair: api.KVPair{CreateIndex: 1, ModifyIndex: 6}},
	} {
		tc.pair.Key = "k"
		if got := tc.was.AfterRefresh(map[string]Held{"k": tc.had}, tc.pair)["k"]; got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
	prefix := map[string]Held{"k": had, "changed": had, "unchanged": had}
	got := Ceded{}.AfterRefresh(prefix, api.KVPair{Key: "k", Value: had.Data, ModifyIndex: 6}, api.KVPair{Key: "changed", ModifyIndex: 7},
		api.KVPair{Key: "unchanged", Value: had.Data, ModifyIndex: 5}, api.KVPair{Key: "added", CreateIndex: 7, ModifyIndex: 7})
	if diff := cmp.Diff(Ceded{"k": true, "changed": true, "added": true}, got); diff != "" {
		t.Errorf("an adopted prefix: %s", diff)
	}
	for version, want := range map[uint64]bool{5: true, 6: false} {
		if got := was.AfterUpdate(map[string]Held{"k": had}, Result{Versions: map[string]uint64{"k": version}})["k"]; got != want {
			t.Errorf("an update that leaves the version %d: got %t", version, got)
		}
	}
}

// A prefix keeps the flags of its keys, never writes a placeholder, and deletes last.
func TestDecide(t *testing.T) {
	c := Change{Scope: Scope{Prefix: true}, Had: map[string]Held{"a": {Index: 1}, "b": {Index: 2}, "gone": {Index: 1}},
		Want: map[string]Value{"b": {Data: []byte("new")}, "c": {}, "gone": {Keep: true}}}
	got, err := c.decide([]api.KVPair{{Key: "a", ModifyIndex: 1}, {Key: "b", Flags: 7, ModifyIndex: 2}}, nil)
	want := []api.TxnOp{{Verb: api.VerbCAS, Key: "b", Value: []byte("new"), Flags: 7, Index: 2}, {Verb: api.VerbCAS, Key: "c"}, {Verb: api.VerbDeleteCAS, Key: "a", Index: 1}}
	if diff := cmp.Diff(want, got.ops); diff != "" || err != nil {
		t.Error(diff, err)
	}
}

func TestRecreationSparesLocks(t *testing.T) {
	for _, pair := range []api.KVPair{{Key: "held", Session: "s"}, {Key: "released", LockIndex: 7}} {
		if txn := recreation(pair); txn != nil {
			t.Errorf("a %s key is deleted: %v", pair.Key, txn)
		}
	}
}

func TestJudgeLocks(t *testing.T) {
	const lockFlags, semaphoreFlags = 0x2ddccbc058a50c18, 0xe0f69a2baa414de0
	shown := map[string]Held{"k": {Index: 2}}
	undeclared := map[string]Held{"k": {Index: 1, Hidden: true, Undeclared: true}}
	other, prefix := map[string]Value{"k": {Data: []byte("new")}}, Scope{Prefix: true}
	changes := []Change{
		{Had: shown},
		{Had: shown, Want: other},
		{Scope: prefix, Had: undeclared, Want: map[string]Value{}},
		{Scope: prefix, Had: map[string]Held{}, Want: other},
	}
	held, idle := []verdict{spare, refuseLock, spare, refuseLock}, []verdict{remove, write, spare, refuseLock}
	for name, tc := range map[string]struct {
		pair api.KVPair
		want []verdict
	}{
		"held by a session":        {api.KVPair{Session: "s"}, held},
		"a semaphore with holders": {api.KVPair{Flags: semaphoreFlags, Value: []byte(`{"Limit":2,"Holders":{"s":true}}`)}, held},
		"an unused semaphore":      {api.KVPair{Flags: semaphoreFlags, Value: []byte(`{"Limit":2,"Holders":{}}`)}, idle},
		"a released lock":          {api.KVPair{Flags: lockFlags}, idle},
		"no lock":                  {api.KVPair{}, []verdict{remove, write, refuse, refuse}},
	} {
		tc.pair.Key, tc.pair.ModifyIndex = "k", 2
		var got []verdict
		for _, c := range changes {
			got = append(got, c.judge(tc.pair, nil))
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
