// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// A key that is wrongly taken for newer loses Holdfast's write, and one that is overlooked loses the client's.
func TestWhichKeysAreNewer(t *testing.T) {
	t.Parallel()
	const switchIndex = 100
	type key = *migrateproto.Key
	plain := func(value string, index uint64) key {
		return &migrateproto.Key{Name: []byte("k"), Value: []byte(value), ModifyIndex: index}
	}
	lock := func(value string, index uint64, session string) key {
		k := plain(value, index)
		k.LockIndex, k.Session = 1, session
		return k
	}
	for name, tc := range map[string]struct {
		listings  []key // nil if the key is missing
		tombstone uint64
		wasLocked bool   // at the switch
		sent      string // by the copy, after the first listing
		isLock    bool   // in Holdfast
		want      bool
	}{
		"unchanged":                         {listings: []key{plain("a", 100), plain("a", 100)}},
		"written before the way back":       {listings: []key{plain("b", 101)}, want: true},
		"written during it":                 {listings: []key{plain("a", 9), plain("b", 101)}, want: true},
		"written and written back":          {listings: []key{plain("a", 9), plain("a", 102)}, want: true},
		"created":                           {listings: []key{nil, plain("", 101)}, want: true},
		"deleted":                           {listings: []key{plain("a", 9), nil, nil}, want: true},
		"deleted before a resumption":       {listings: []key{nil}, tombstone: 101, want: true},
		"deleted before the switch":         {listings: []key{nil}, tombstone: 100},
		"written by the copy":               {listings: []key{plain("a", 9), plain("own", 101)}, sent: "own"},
		"written after the copy":            {listings: []key{plain("a", 9), plain("b", 102)}, sent: "own", want: true},
		"released under the fence":          {listings: []key{lock("a", 101, "")}},
		"released after a plain write":      {listings: []key{plain("a", 101)}, wasLocked: true},
		"deleted with its session":          {listings: []key{nil}, tombstone: 101, wasLocked: true},
		"deleted with it during the copy":   {listings: []key{lock("a", 9, "s"), nil}},
		"deleted with a stand-in":           {listings: []key{plain("a", 9), nil}, isLock: true},
		"acquired by a stand-in":            {listings: []key{plain("a", 9), lock("a", 101, "stand-in")}},
		"created by a stand-in":             {listings: []key{nil, lock("", 101, "stand-in")}},
		"a lock that a client has written":  {listings: []key{lock("a", 9, "s"), lock("b", 101, "s")}, isLock: true, want: true},
		"a lock that a client has acquired": {listings: []key{nil, lock("b", 101, "s")}, want: true},
	} {
		var locks []migrateproto.Ref
		if tc.wasLocked {
			locks = append(locks, migrateproto.LockRef("k"))
		}
		n := newNewerKeys(nil, migrateproto.NewReceipt("Consul dc1", switchIndex, true, locks))
		tombstones := map[string]uint64{"k": tc.tombstone}
		for _, k := range tc.listings {
			n.beginListing()
			if k != nil {
				n.observe(k, k.Digest())
			}
			n.endListing(tombstones)
			tombstones = nil
			if tc.sent != "" {
				n.update([]migrateproto.Key{*plain(tc.sent, 0)}, func(k key, known *knownKey) { known.own = k.Digest() })
			}
		}
		if got := n.keeps("k", tc.isLock); got != tc.want {
			t.Errorf("%s: newer is %t", name, got)
		}
	}
}

// A client writes between the listing and the copy. A Holdfast cluster stands in for Consul, whose API for keys it has.
func TestWritesDependOnTheListing(t *testing.T) {
	t.Parallel()
	ctx, target := t.Context(), start(t)
	large := strings.Repeat("x", maxTxnValue+1)
	target.put("deleted=old", "large=old", "pruned=old", "rewritten=old", "updated=old", "written=old")
	session := must(target.SessionCreate(ctx, api.SessionOptions{}))(t)
	must(target.Acquire(ctx, "lock", []byte("old"), session, api.Write{}))(t)
	c := &consul{client: must(newClient(target.config(target.root)))(t)}
	n := newNewerKeys(c, nil)
	n.beginListing()
	target.ok(c.Keys(ctx, func(k *migrateproto.Key) error {
		n.observe(k, k.Digest())
		return nil
	}))
	n.endListing(nil)

	target.put("created=client", "large=client", "rewritten=client", "written=client")
	target.ok(target.Delete(ctx, "deleted", api.Write{}))
	changes := &migrateproto.Changes{DeleteKeys: [][]byte{[]byte("pruned"), []byte("rewritten")}}
	for _, name := range []string{"created", "deleted", "lock", "new", "updated", "written"} {
		changes.Keys = append(changes.Keys, migrateproto.Key{Name: []byte(name), Value: []byte("copy")})
	}
	changes.Keys = append(changes.Keys, migrateproto.Key{Name: []byte("large"), Value: []byte(large)})
	target.ok(n.write(ctx, changes))

	target.expectKeys("created=client", "large=client", "lock=copy", "new=copy", "rewritten=client", "updated=copy", "written=client")
	var refused []string
	for _, w := range n.takeRefused() {
		refused = append(refused, w.name)
	}
	slices.Sort(refused)
	if d := cmp.Diff([]string{"created", "deleted", "large", "rewritten", "written"}, refused); d != "" {
		t.Errorf("refused (-want +got):\n%s", d)
	}
}

func TestTransactionsKeepConsulsLimits(t *testing.T) {
	t.Parallel()
	writes := slices.Repeat([]keyWrite{{{Key: "a"}, {Key: "a"}, {Key: "a"}}, {{Key: "b"}}}, 100)
	writes = append(writes, slices.Repeat([]keyWrite{{{Key: "c", Value: make([]byte, maxTxnValue)}}}, 10)...)
	all := transactions(writes)
	for _, txn := range all {
		ops := slices.Concat(txn...)
		if len(ops) == 0 || len(ops) > txnOps || ops.bytes() > 512<<10 {
			t.Errorf("a transaction has %d operations and %d bytes", len(ops), ops.bytes())
		}
	}
	if got := len(slices.Concat(all...)); got != len(writes) {
		t.Errorf("the transactions have %d of %d writes", got, len(writes))
	}
}
