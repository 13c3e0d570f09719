// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"testing"
	"time"
)

func (l *lan) isRevoked(name, _ string) bool {
	_, revoked := l.revoked.Load(name)
	return revoked
}

func (l *lan) trust(name, role string) *Trust {
	if !l.secured {
		return nil
	}
	ask := func(_ context.Context, _, address string) (Statement, error) {
		to, ok := l.pools.Load(address)
		if !ok {
			return Statement{}, errNoAddress
		}
		s, err := to.(*Pool).StatementFor(nil, name)
		s.Server = s.Tags["role"] == "consul"
		s.Holds = func() bool { return !l.distrust.Load() }
		return s, err
	}
	return &Trust{Ask: ask, ServersOnly: role != "consul", Revoked: l.isRevoked}
}

// startFleet starts server a and some client nodes, with TLS and UDP.
func (l *lan) startFleet(clients int) (server *Pool, fleet []*Pool) {
	l.secured = true
	l.hasUDP = func(string) bool { return true }
	server = l.start("a", "consul")
	for i := range clients {
		fleet = append(fleet, l.start(string(rune('0'+i)), "node"))
	}
	time.Sleep(90 * time.Second)
	return server, fleet
}

// With a handshake for each direction of each pair, a node would cause 34.
func TestJoiningNeedsFewHandshakes(t *testing.T) {
	onLAN(t, func(t *testing.T, l *lan) {
		const clients, most = 16, 12
		a, _ := l.startFleet(clients)
		for _, event := range []string{"joins", "restarts"} {
			l.handshakes.Store(0)
			x := l.start("x", "node")
			time.Sleep(90 * time.Second)
			if n := l.handshakes.Load(); n > most {
				t.Errorf("a node that %s causes %d handshakes", event, n)
			}
			if alive := len(liveSeeds(a.Members(), "a")); alive != clients+1 {
				t.Errorf("%d client nodes are alive", alive)
			}
			x.Close()
		}
	})
}

// datagramTo returns the first datagram of a new grant.
func datagramTo(to *Pool, secret []byte) []byte {
	g := newGrant()
	g[0] = derivedVersion
	key := fleetKey{secret: [fleetKeyBytes]byte(secret)}
	g = key.derive(g.id(), to.salt)
	return g.seal(kindPacket, 1, []byte("ping"))
}

func accepts(p *Pool, datagram []byte) bool {
	packet, _ := p.transport.Load().udp.receive(datagram)
	return packet != nil
}

func fleetKeyFor(t *testing.T, server *Pool, node string) []byte {
	t.Helper()
	s, err := server.StatementFor(nil, node)
	if err != nil {
		t.Fatal(err)
	}
	return s.FleetKey
}

func TestDerivedDatagramArrivesOnceAtOneProcess(t *testing.T) {
	onLAN(t, func(t *testing.T, l *lan) {
		a, fleet := l.startFleet(2)
		key := fleetKeyFor(t, a, "x")
		datagram := datagramTo(fleet[0], key)
		if !accepts(fleet[0], datagram) {
			t.Fatal("the datagram is refused")
		}
		time.Sleep(time.Minute)
		accepted := map[string]bool{
			"a second time":    accepts(fleet[0], datagram),
			"by another node":  accepts(fleet[1], datagram),
			"by a server":      accepts(a, datagramTo(a, key)),
			"with another key": accepts(fleet[0], datagramTo(fleet[0], make([]byte, fleetKeyBytes))),
		}
		fleet[0].transport.Load().udp.setFleetKeys(nil)
		time.Sleep(time.Minute)
		accepted["after its key was dropped and has returned"] = accepts(fleet[0], datagram)
		fleet[0].Close()
		restarted := l.start("0", "node")
		time.Sleep(time.Minute)
		accepted["after a restart"] = accepts(restarted, datagram)
		for how, was := range accepted {
			if was {
				t.Errorf("a datagram is accepted %s", how)
			}
		}
	})
}

func TestFleetKeyEnds(t *testing.T) {
	for name, tc := range map[string]struct {
		event    func(l *lan, server *Pool)
		within   time.Duration
		replaced bool
	}{
		"a holder is revoked": {func(l *lan, _ *Pool) { l.revoked.Store("x", true) }, 3 * time.Second, true},
		"it is too old":       {func(_ *lan, a *Pool) { a.issuer.review(time.Now().Add(fleetKeyLifetime), false) }, 3 * time.Second, true},
		"its server fails":    {func(_ *lan, a *Pool) { a.Close() }, 30 * time.Second, false},
		"the CAs change before its server's failure is noticed": {func(l *lan, a *Pool) {
			a.Close()
			l.distrust.Store(true)
		}, 2 * time.Second, false},
	} {
		onLAN(t, func(t *testing.T, l *lan) {
			a, fleet := l.startFleet(2)
			old := fleetKeyFor(t, a, "x")
			tc.event(l, a)
			time.Sleep(tc.within)
			if accepts(fleet[0], datagramTo(fleet[0], old)) {
				t.Errorf("%s: the key still works", name)
			}
			if tc.replaced && !accepts(fleet[0], datagramTo(fleet[0], fleetKeyFor(t, a, "y"))) {
				t.Errorf("%s: the next key does not work", name)
			}
			if l.isRevoked("x", "") && bytes.Equal(fleetKeyFor(t, a, "x"), fleetKeyFor(t, a, "y")) {
				t.Errorf("%s: it receives the next key", name)
			}
		})
	}
}

func TestLargeFleetSpreadsItsInquiries(t *testing.T) {
	for members, want := range map[int]int{99: 1, 1000: 10, 10_000: maxSpread} {
		w := witness{trust: &Trust{ServersOnly: true}, probe: time.Second, members: members}
		seconds := map[time.Duration]bool{}
		for range 1000 {
			seconds[w.delay(&record{confirmed: true, claim: Member{Status: Alive}}).Truncate(time.Second)] = true
		}
		if len(seconds) != want {
			t.Errorf("%d members ask after %v", members, slices.Sorted(maps.Keys(seconds)))
		}
	}
}
