// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"slices"
	"testing"
	"time"
)

// A node accepts an event if the filters match its name, one of its services, and one of that service's tags.
func TestEventFilters(t *testing.T) {
	web := &Config{Node: "web-1", Services: func(yield func(string, []string) bool) {
		_ = yield("cache", []string{"v1"}) && yield("web", []string{"v2", "blue"})
	}}
	for _, test := range []struct {
		node, service, tag string
		want               bool
	}{
		{"", "", "", true}, {"^web-", "", "", true}, {"^db-", "", "", false}, {"(", "", "", false},
		{"", "^web$", "", true}, {"", "db", "", false}, {"^db-", "web", "", false},
		{"", "web", "blue", true}, {"", "web", "v1", false}, {"", "", "v1", true}, {"", "", "v3", false},
	} {
		e := Event{NodeFilter: test.node, ServiceFilter: test.service, TagFilter: test.tag}
		if got := e.isFor(web); got != test.want {
			t.Errorf("node %q, service %q, tag %q: %t", test.node, test.service, test.tag, got)
		}
		if e.isFor(&Config{Node: "web-1"}) && test.service+test.tag != "" {
			t.Errorf("service %q, tag %q: matched a node without services", test.service, test.tag)
		}
	}
}

func fireEvent(t *testing.T, p *Pool, name string) {
	t.Helper()
	if _, err := p.Fire(Event{Name: name}); err != nil {
		t.Fatal(err)
	}
}

// expectReceived waits until every node has exchanged its state with others several times.
func expectReceived(t *testing.T, p *Pool, want ...string) {
	t.Helper()
	time.Sleep(3 * time.Minute)
	var got []string
	events, _ := p.Events()
	for _, e := range events {
		got = append(got, e.Name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s has received the events %q, want %q", p.cfg.Node, got, want)
	}
}

// startWithPastEvent starts servers a and b, and returns a after the broadcast of an event has ended. For the next 15 seconds,
// the servers start no exchange of their state: the early ones are over, and memberlist's periodic ones have not begun.
func (l *lan) startWithPastEvent() *Pool {
	a := l.start("a", "consul")
	l.start("b", "consul")
	expectMembers(l.t, a, time.Second, "a:alive b:alive")
	fireEvent(l.t, a, "past")
	time.Sleep(13 * time.Second)
	return a
}

// A join of nodes that a member has met keeps an event whose broadcast it has missed, and delivers none from before its start.
func TestJoinKeepsMissedEvent(t *testing.T) {
	server := Seed{"a", addressOf("a")}
	alias := Seed{Address: addressOf("z")} // it never becomes a member's address, so it is joined again and again
	for name, c := range map[string]struct {
		seed Seed
		age  time.Duration // of the member, when the event is fired
		join []Seed        // by an operator, after the event
	}{
		"just started":    {seed: server, age: time.Second},
		"started earlier": {seed: server, age: 7 * time.Second},
		"alias of a seed": {seed: alias, age: time.Second},
		"operator's join": {seed: Seed{"b", addressOf("b")}, age: time.Second, join: []Seed{{Address: addressOf("a")}}},
	} {
		t.Run(name, func(t *testing.T) {
			onLAN(t, func(t *testing.T, l *lan) {
				a := l.startWithPastEvent()
				l.pools.Store(alias.Address, a)
				x := l.startWithSeeds("x", "node", c.seed)
				expectMembers(t, a, c.age, "a:alive b:alive x:alive")

				l.lossy.Store(true)
				fireEvent(t, a, "missed")
				time.Sleep(3 * time.Second)
				l.lossy.Store(false)
				if c.join != nil {
					if _, err := x.Join(c.join); err != nil {
						t.Fatal(err)
					}
				}
				expectReceived(t, x, "missed")
			})
		})
	}
}

// Two nodes that start together find each other first. When one of them has joined the cluster, the other learns of the
// servers by gossip, and must not take their past events when it exchanges its state with them.
func TestJoinSkipsPastEventsOfLaterMembers(t *testing.T) {
	onLAN(t, func(t *testing.T, l *lan) {
		a := l.startWithPastEvent()
		y := l.startWithSeeds("y", "node")
		x := l.startWithSeeds("x", "node", Seed{"y", addressOf("y")})
		expectMembers(t, x, time.Second/10, "x:alive y:alive")
		if _, err := y.Join([]Seed{{"a", addressOf("a")}}); err != nil {
			t.Fatal(err)
		}
		expectMembers(t, x, 20*time.Second, "a:alive b:alive x:alive y:alive")
		fireEvent(t, a, "new")
		expectReceived(t, x, "new")
	})
}
