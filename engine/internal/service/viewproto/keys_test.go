// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package viewproto

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

var (
	someKeys = NoKeys.With([]KeyEdit{
		writeOf(kv.Entry{Key: "k", Session: "s", Flags: 1, LockIndex: 2, CreateIndex: 3, ModifyIndex: 4, Value: []byte("v")}),
	})
	someKeyUpdate = Update{Keys: KeyUpdate{Position: 1, Confirmed: 2, Applied: 3, Changes: []Change{{Stream: 4, Index: 5, Delta: []byte{0}}}}}
)

func writeOf(e kv.Entry) KeyEdit { return KeyEdit{Key: e.Key, Value: NewKeyItem(e)} }

// Client nodes and servers of different releases must agree on these bytes.
func TestKeyFormat(t *testing.T) {
	update := encode(WriteUpdate, &someKeyUpdate)
	for want, got := range map[string][]byte{
		"0001016b0173010203040176":         DiffKeys(NoKeys, someKeys),
		"0000016b":                         DiffKeys(someKeys, NoKeys),
		"cf772bddffa58799cf2d0d0a444cccc4": someKeys.Digest[:],
		"00000000020000000000" + "010203" + "010405000000000000000000000000000000000100": update,
	} {
		if fmt.Sprintf("%x", got) != want {
			t.Errorf("got %x, want %s", got, want)
		}
	}
	if u, err := ReadUpdate(reader(update)); err != nil || !cmp.Equal(u, &someKeyUpdate) {
		t.Errorf("%+v, %v", u, err)
	}
}

// A delta leads from any list to any other, and the digest does not depend on the way there.
func TestKeyDeltas(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	lists := []*KeyList{NoKeys}
	for step := range 100 {
		edits := make([]KeyEdit, rnd.IntN(20))
		for i := range edits {
			edits[i].Key = fmt.Sprint(rnd.IntN(200))
			if rnd.IntN(3) > 0 {
				edits[i] = writeOf(kv.Entry{Key: edits[i].Key, Value: make([]byte, 1+50*rnd.IntN(2))})
			}
		}
		from := lists[rnd.IntN(len(lists))]
		to := lists[step].With(edits)
		lists = append(lists, to)
		got, err := ApplyKeys(from, DiffKeys(from, to))
		if err != nil || got.Digest != to.Digest || got.Bytes != to.Bytes || got.Items.Len() != to.Items.Len() {
			t.Fatalf("step %d: got %+v, %v, want %+v", step, got, err, to)
		}
	}
}

func FuzzApplyKeys(f *testing.F) {
	f.Add(DiffKeys(NoKeys, someKeys))
	f.Add(DiffKeys(someKeys, NoKeys))
	f.Add(deflate(DiffKeys(NoKeys, someKeys)[1:]))
	f.Fuzz(func(t *testing.T, delta []byte) {
		to, err := ApplyKeys(someKeys, delta)
		if err != nil {
			if !errors.Is(err, ErrMalformed) {
				t.Error(err)
			}
			return
		}
		if again, err := ApplyKeys(NoKeys, DiffKeys(NoKeys, to)); err != nil || again.Digest != to.Digest {
			t.Errorf("the list cannot be sent again: %v", err)
		}
	})
}
