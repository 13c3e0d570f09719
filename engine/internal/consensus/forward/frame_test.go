// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"bufio"
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func TestFrame(t *testing.T) {
	cmd := kv.AppendCommand(nil, &kv.Command{ID: kv.ID{Origin: 7, Seq: 9, Floor: 3}, Op: kv.OpPut, Key: "k", Value: make([]byte, 300)})
	query := kv.AppendQuery(nil, &kv.Query{Kind: kv.QueryGet, Key: "k"})
	f := peernet.BeginFrame(nil)
	f = appendRequest(f, 1, KindApply, cmd)
	f = appendRequest(f, 1<<40, KindConsistentRead, query)
	peernet.SealFrame(f)
	rest, err := peernet.ReadFrame(bufio.NewReader(bytes.NewReader(f)), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []request{{1, KindApply, cmd}, {1 << 40, KindConsistentRead, query}} {
		var got request
		if got, rest, err = nextRequest(rest); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got, cmp.AllowUnexported(request{})); diff != "" {
			t.Error(diff)
		}
	}
	if len(rest) != 0 {
		t.Errorf("%d bytes are left", len(rest))
	}
	f[len(f)-1] ^= 1
	if _, err := peernet.ReadFrame(bufio.NewReader(bytes.NewReader(f)), nil); !errors.Is(err, peernet.ErrFrame) {
		t.Errorf("a flipped bit: %v", err)
	}
}

func TestReply(t *testing.T) {
	for _, tc := range []struct {
		kind Kind
		want Reply
	}{
		{KindApply, Reply{Outcome: OK, Result: kv.Result{Index: 12, OK: true}}},
		{KindApply, Reply{Outcome: OK, Result: kv.Result{Index: 12, Code: kv.CodeBadValue, Message: strings.Repeat("long", 100)}}},
		{KindRead, Reply{Outcome: OK, Answer: kv.Answer{Found: true, Index: 3, Entries: []kv.Entry{{Key: "k", Value: []byte("v"), ModifyIndex: 3}}}}},
		{KindRead, Reply{Outcome: NotLeader}},
		{KindApply, Reply{Outcome: Refused, Text: "why"}},
	} {
		id, out, body, rest, err := nextReply(appendReply(nil, 99, tc.kind, &tc.want))
		if err != nil || id != 99 || len(rest) != 0 {
			t.Fatalf("%+v: id %d, rest %d, %v", tc.want, id, len(rest), err)
		}
		got, err := decodeReply(tc.kind, out, body)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(tc.want, got, cmp.AllowUnexported(Reply{})); diff != "" {
			t.Error(diff)
		}
	}
}

func FuzzFrame(f *testing.F) {
	f.Add(appendRequest(nil, 1, KindRead, kv.AppendQuery(nil, &kv.Query{Kind: kv.QueryGet, Key: "k"})))
	f.Add(appendRequest(nil, 1, KindConsistentRead, append(kv.AppendQuery(nil, &kv.Query{Kind: kv.QueryGet, Key: "k"}), tailConfirmation, 7, 'b')))
	f.Add(appendReply(nil, 1, KindApply, &Reply{Outcome: OK, Result: kv.Result{Index: 1, OK: true}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		for rest := data; len(rest) > 0; {
			req, next, err := nextRequest(rest)
			if err != nil {
				break
			}
			if len(next) >= len(rest) || len(req.body) > len(rest) {
				t.Fatal("decoding a request consumed no input")
			}
			if _, tail, err := DecodeRead(req.body); err == nil && tail.paged && tail.Term != 0 {
				t.Fatal("a query has two tails")
			}
			rest = next
		}
		for rest := data; len(rest) > 0; {
			_, out, body, next, err := nextReply(rest)
			if err != nil {
				break
			}
			for _, kind := range []Kind{KindApply, KindRead} {
				_, _ = decodeReply(kind, out, body) // must not panic
			}
			rest = next
		}
	})
}

// TestWindow compares the floor with the minimum of a plain list of writes in flight.
func TestWindow(t *testing.T) {
	w := NewWindow()
	rng := rand.New(rand.NewPCG(1, 2))
	underWay := []uint64{}
	for range 200_000 {
		if len(underWay) > 0 && (rng.IntN(2) == 0 || len(underWay) > 500) {
			i := rng.IntN(len(underWay))
			w.End(underWay[i])
			underWay[i] = underWay[len(underWay)-1]
			underWay = underWay[:len(underWay)-1]
			continue
		}
		seq, floor, ok := w.Begin()
		if !ok {
			if len(underWay) == 0 {
				t.Fatal("the window is full with no write in flight")
			}
			w.End(underWay[0])
			underWay = underWay[1:]
			continue
		}
		low := seq
		for _, s := range underWay {
			low = min(low, s)
		}
		if floor != low {
			t.Fatalf("floor = %d, want %d", floor, low)
		}
		underWay = append(underWay, seq)
	}
}

func TestWindowIsBounded(t *testing.T) {
	w := NewWindow()
	for range contract.MaxOutstanding {
		if _, _, ok := w.Begin(); !ok {
			t.Fatal("full too early")
		}
	}
	if _, _, ok := w.Begin(); ok {
		t.Fatal("never full")
	}
	w.End(2) // not the oldest: the window cannot move
	if _, _, ok := w.Begin(); ok {
		t.Fatal("the floor passed a write in flight")
	}
	w.End(1)
	if seq, floor, ok := w.Begin(); !ok || floor != 3 || seq != contract.MaxOutstanding+1 {
		t.Fatal(seq, floor, ok)
	}
}
