// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

// fill holds cost until the ledger refuses, and returns the holdings and the limit that refused.
func fill(t *testing.T, l *Ledger, c Client, cost Cost, evict func()) (all []*Holding, _ Limit) {
	t.Helper()
	for range 10000 {
		h, err := l.Hold(c, Watch, cost, evict)
		if refusal, ok := errors.AsType[*Refusal](err); ok {
			return all, refusal.Limit
		}
		all = append(all, h)
	}
	t.Fatal("the ledger never refuses")
	return nil, ""
}

func TestClientsConvergeOnEqualShares(t *testing.T) {
	for want, tc := range map[Limit]struct{ limit, unit Cost }{
		Memory:      {Cost{Bytes: 640}, Cost{Bytes: 1}},
		Descriptors: {Cost{Descriptors: 640}, Cost{Descriptors: 1}},
	} {
		l, evicted := New(tc.limit, nil), 0
		first, limit := fill(t, l, Token("a"), tc.unit, func() { evicted++ })
		if len(first) != 600 || limit != want {
			t.Errorf("%s: one client holds %d and is refused by %s", want, len(first), limit)
		}
		second, _ := fill(t, l, Token("b"), tc.unit, func() { t.Error("the lighter client was evicted") })
		if len(second) != 300 || evicted != 300 {
			t.Errorf("%s: the second client holds %d after %d evictions", want, len(second), evicted)
		}
		if first[0].Err() == nil || first[0].Resize(Cost{}) == nil || first[599].Err() != nil {
			t.Errorf("%s: the oldest holdings were not the ones evicted", want)
		}
	}
}

func TestLightClientIsServedWithoutEviction(t *testing.T) {
	l := New(Cost{Bytes: 640}, nil)
	fill(t, l, Token("heavy"), Cost{Bytes: 1}, nil)
	if light, _ := fill(t, l, Remote("192.0.2.1:1"), Cost{Bytes: 1}, nil); len(light) != 10 {
		t.Errorf("the light client holds %d, want 1/64", len(light))
	}
}

func TestRefusalEvictsNothing(t *testing.T) {
	l := New(Cost{Bytes: 10}, nil)
	_, _ = l.Hold(Node("a"), Check, Cost{Bytes: 8}, nil)
	_, _ = l.Hold(Node("a"), Watch, Cost{Bytes: 1}, func() { t.Error("evicted in vain") })
	if _, err := l.Hold(Node("b"), Watch, Cost{Bytes: 5}, nil); err == nil || l.Usage(0).Used.Bytes != 9 {
		t.Errorf("error %v, usage %+v", err, l.Usage(0))
	}
}

func TestUsageIsBounded(t *testing.T) {
	l := New(Cost{Bytes: 100}, nil)
	_, _ = l.Hold(Token("heavy"), Watch, Cost{Bytes: 50}, nil)
	busy, _ := l.Hold(Token("busy"), Connection, Cost{Bytes: 1}, nil)
	busy.CountRequest()
	_, _ = l.Hold(Token("other"), Connection, Cost{Bytes: 2}, nil)
	for i := range 3 * maxRemembered {
		_ = l.Record(Node(strconv.Itoa(i)), &Refusal{})
	}
	_ = l.Record(Token("refused"), &Refusal{})
	_ = l.Record(Token("refused"), &Refusal{})
	var names []string
	for _, c := range l.Usage(3).Top {
		names = append(names, c.Client.Name())
	}
	if !slices.Equal(names, []string{"heavy", "busy", "refused"}) || len(l.mu.accounts) != maxRemembered+3 {
		t.Errorf("top %v of %d accounts", names, len(l.mu.accounts))
	}
}

func TestRandomOperationsKeepTheBooks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	limit := Cost{Bytes: 2000, Descriptors: 40}
	l := New(limit, nil)
	holdings, costs := make([]*Holding, 100), make([]Cost, 100)
	for range 20000 {
		i, client, kind := random.IntN(len(holdings)), Node(strconv.Itoa(random.IntN(6))), Kind(random.IntN(int(kinds)))
		h, cost := holdings[i], Cost{Bytes: random.Int64N(200), Descriptors: random.IntN(3)}
		switch op := random.IntN(4); {
		case h == nil:
			evict := func() { holdings[i] = nil }
			if op == 0 {
				evict = nil
			}
			holdings[i], _ = l.Hold(client, kind, cost, evict)
			costs[i] = cost
		case op == 0:
			h.Release()
			h.Release()
			holdings[i] = nil
		case op == 1:
			h.Move(client, kind)
		case op == 2 && h.Resize(cost) == nil, op == 3 && h.Claim(client, kind, cost) == nil:
			costs[i] = cost
		}
		var want, got Cost
		for i, h := range holdings {
			if h != nil {
				want.Bytes, want.Descriptors = want.Bytes+costs[i].Bytes, want.Descriptors+costs[i].Descriptors
			}
		}
		u := l.Usage(6)
		for _, c := range u.Top {
			got.Bytes, got.Descriptors = got.Bytes+c.Held.Bytes, got.Descriptors+c.Held.Descriptors
		}
		if u.Used != want || got != want || want.Bytes > limit.Bytes || want.Descriptors > limit.Descriptors {
			t.Fatalf("the total is %+v, the clients hold %+v, want %+v within %+v", u.Used, got, want, limit)
		}
	}
}
