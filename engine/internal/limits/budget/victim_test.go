// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func hostNumber(n int) Client {
	return Address(netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)}))
}

// An item is a holding in a model. It is a connection whose standing the test sets.
type item struct {
	model     *model
	holding   *Holding
	client    Client
	amount    int64
	evictable bool
	standing  Standing
	since     time.Time
}

func (i *item) Evict() { i.model.evicted = append(i.model.evicted, i) }

func (i *item) Standing(now time.Time) (Standing, time.Time) {
	i.model.checks++
	if i.standing == Busy {
		return Busy, now.Add(time.Second)
	}
	return i.standing, i.since
}

// A model is a list of the holdings of one resource, which computes every sum anew.
type model struct {
	items   map[*item]bool
	evicted []*item
	checks  int
}

// sum returns the amount of the items that match, and whether one of them can be evicted.
func (m *model) sum(matches func(*item) bool) (held int64, evictable bool) {
	for i := range m.items {
		if matches(i) {
			held += i.amount
			evictable = evictable || i.evictable
		}
	}
	return held, evictable
}

func (m *model) host(c Client) (int64, bool) {
	return m.sum(func(i *item) bool { return i.client == c })
}

func (m *model) group(c Client) (int64, bool) {
	return m.sum(func(i *item) bool { return i.client.Group() == c.Group() })
}

// objection returns why an item must not be evicted so that a client can have an amount more, or the empty string.
func (m *model) objection(v *item, applicant Client, amount int64, clients []Client) string {
	rival, sameGroup := m.group, v.client.Group() == applicant.Group()
	if sameGroup {
		rival = m.host
	}
	theirs, _ := rival(v.client)
	own, _ := rival(applicant)
	switch {
	case !v.evictable:
		return "it cannot be evicted"
	case theirs < own:
		return "its client is lighter"
	case v.standing == Busy && theirs <= own+amount:
		return "it is busy, and its client would become the lighter one"
	}
	for i := range m.items {
		if i.client == v.client && v.standing == Busy && i.standing != Busy {
			return "it is busy, and its client has a connection that is not"
		}
	}
	ofHost, _ := m.host(v.client)
	for _, c := range clients {
		if held, evictable := m.group(c); !sameGroup && evictable && held > theirs {
			return "another group is heavier"
		}
		if held, evictable := m.host(c); v.client != applicant && c.Group() == v.client.Group() && evictable && held > ofHost {
			return "another host of its group is heavier"
		}
	}
	return ""
}

func TestEvictionsFollowTheRule(t *testing.T) {
	var clients []Client
	for host := range 3 {
		for _, token := range []string{"", "a", "b"} {
			clients = append(clients, Token(token).At(hostNumber(host)))
		}
	}
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runModel(t, rand.New(rand.NewPCG(seed, 0)), int(seed%dimensions), clients) })
		})
	}
}

func runModel(t *testing.T, random *rand.Rand, dimension int, clients []Client) {
	const limit = 48
	var reported, evictions, refusals uint64
	m := &model{items: map[*item]bool{}}
	l := New(Cost{Bytes: limit, Descriptors: limit}, func(*Refusal) { reported++ })
	slots := l.NewCap(CapOptions{Max: limit})
	r := l.resourceOf(Cost{Cap: slots}, dimension)
	all := make([]*item, 96)
	for step := range 1500 {
		at := random.IntN(len(all))
		old := all[at]
		next := &item{model: m, client: clients[min(random.IntN(len(clients)), random.IntN(len(clients)))], evictable: random.IntN(8) > 0}
		cost := [dimensions]Cost{{Cap: slots}, {Bytes: 1 + random.Int64N(4)}, {Descriptors: 1 + random.IntN(2)}}[dimension]
		next.amount = cost.amount(dimension)
		m.evicted = nil
		var err error
		switch op := random.IntN(4); {
		case !m.items[old] && next.evictable:
			next.holding, _ = l.Admit(next.client, Connection, Cost{}, next)
			err = next.holding.Change(next.client, Connection, cost)
			if err != nil {
				next.holding.Release()
			}
		case !m.items[old]:
			next.holding, err = l.Hold(next.client, Check, cost, nil)
		case op == 0:
			old.holding.Release()
			delete(m.items, old)
			continue
		case op == 1 && old.evictable:
			if old.standing == Busy {
				old.standing, old.since = Standing(random.IntN(int(standings))), time.Now()
			} else {
				old.standing = Busy
			}
			time.Sleep(time.Second) // until the next check
			continue
		default:
			delete(m.items, old)
			err = old.holding.Claim(next.client, Watch, cost)
			if err == nil {
				old.client, old.amount = next.client, next.amount
			}
			next = old
		}
		if err != nil && len(m.evicted) > 0 {
			t.Fatalf("step %d: a refusal evicted %d holdings", step, len(m.evicted))
		}
		for _, v := range m.evicted {
			if why := m.objection(v, next.client, next.amount, clients); why != "" {
				t.Fatalf("step %d: %+v was evicted for %s, although %s", step, v, next.client, why)
			}
			delete(m.items, v)
			evictions++
		}
		if err != nil {
			refusals++
		}
		if err == nil || next == old {
			all[at], m.items[next] = next, true
		}
		used, _ := m.sum(func(*item) bool { return true })
		if u := l.Usage(0); r.used != used || used > limit || u.Evictions != evictions || u.Refusals != refusals || reported != evictions+refusals {
			t.Fatalf("step %d: the ledger has %d, %+v and %d reports, and the model %d, %d evictions and %d refusals", step, r.used, u.Totals, reported, used, evictions, refusals)
		}
		for _, c := range clients {
			ofHost, _ := m.host(c)
			ofGroup, _ := m.group(c)
			if dimension != places && (l.Held(c).amount(dimension) != ofHost || l.Held(c.Group()).amount(dimension) != ofGroup) {
				t.Fatalf("step %d: %s holds %+v of %+v, want %d of %d", step, c, l.Held(c), l.Held(c.Group()), ofHost, ofGroup)
			}
		}
	}
	if evictions == 0 || refusals == 0 {
		t.Errorf("%d evictions and %d refusals were tested", evictions, refusals)
	}
}

// Hosts get equal shares of their token's, and that does not grow with the number of hosts.
func TestTokensShareBeforeHosts(t *testing.T) {
	l := New(Cost{Bytes: 640}, nil)
	clients := []Client{Token("fleet").At(hostNumber(1)), Token("fleet").At(hostNumber(2)), Token("fleet").At(hostNumber(3)), Token("single").At(hostNumber(1))}
	for _, c := range clients {
		fill(t, l, c, Cost{Bytes: 1}, func() {})
	}
	for i, want := range []int64{100, 100, 100, 300} {
		if got := l.Held(clients[i]).Bytes; got != want {
			t.Errorf("%s holds %d, want %d", clients[i], got, want)
		}
	}
	top := l.Usage(2).Top // the two hold the same, so each call may order them differently
	fleet := top[0]
	if fleet.Client != Token("fleet") {
		fleet = top[1]
	}
	if fleet.Held.Bytes != 300 || fleet.Watches != 300 || len(fleet.Hosts) != 3 || fleet.Hosts[0].Client.Group() != fleet.Client {
		t.Errorf("the usage is %+v", fleet)
	}
}

func TestGroupKeepsTheCountersOfForgottenHosts(t *testing.T) {
	l := New(Cost{}, nil)
	for i := range 2 * maxRemembered {
		_ = l.Record(Token("fleet").At(hostNumber(i)), &Refusal{})
	}
	if top := l.Usage(1).Top; top[0].Refusals != 2*maxRemembered || len(l.mu.accounts) != maxRemembered {
		t.Errorf("the usage is %+v, from %d accounts", top, len(l.mu.accounts))
	}
}

// crowded returns a full ledger with two busy connections of each host. Every second host uses one token.
func crowded(m *model, hosts int) *Ledger {
	l := New(Cost{}, nil)
	for i := range 2 * hosts {
		_, _ = l.Admit(Token([]string{"", "fleet"}[i/2%2]).At(hostNumber(i/2)), Connection, Cost{Descriptors: 1}, &item{model: m})
	}
	l.SetLimit(Cost{Descriptors: 2 * hosts})
	return l
}

// The test fails if each applicant searches all connections.
func TestOneCheckServesABurstOfApplicants(t *testing.T) {
	for _, hosts := range []int{200, 5000} {
		synctest.Test(t, func(t *testing.T) {
			const burst = 50
			m := &model{}
			l := crowded(m, hosts)
			for i := range 1 + burst {
				if i == 1 {
					m.checks = 0
				}
				if _, err := l.Admit(hostNumber(hosts+i), Connection, Cost{Descriptors: 1}, &item{model: m}); err != nil {
					t.Fatal(err)
				}
			}
			if m.checks != burst {
				t.Errorf("with %d hosts, %d applicants checked %d connections", hosts, burst, m.checks)
			}
		})
	}
}

// BenchmarkEviction measures an eviction and its reversal. The time must not be proportional to the number of hosts.
func BenchmarkEviction(b *testing.B) {
	for _, hosts := range []int{100, 10_000, 100_000} {
		b.Run(fmt.Sprint("hosts=", hosts), func(b *testing.B) {
			m := &model{}
			l := crowded(m, hosts)
			newcomer, one := hostNumber(hosts), Cost{Descriptors: 1}
			for b.Loop() {
				m.evicted = m.evicted[:0]
				h, err := l.Hold(newcomer, Request, one, nil)
				if err != nil || len(m.evicted) != 1 {
					b.Fatalf("%d evictions: %v", len(m.evicted), err)
				}
				h.Release()
				l.SetLimit(Cost{})
				_, _ = l.Admit(Token("fleet").At(hostNumber(1)), Connection, one, m.evicted[0])
				l.SetLimit(Cost{Descriptors: 2 * hosts})
			}
		})
	}
}
