// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/hashicorp/serf/serf"
)

func TestVerifier(t *testing.T) {
	const name, object = "holdfast:deploy", `{"name":"deploy"}`
	var v verifier
	server, other, now := newSigner(), newSigner(), time.Now()
	expect := func(step string, payload []byte, want int) {
		t.Helper()
		if payload != nil {
			v.add(&serf.UserEvent{Name: name, Payload: payload}, now)
		}
		if got := len(v.release(now)); got != want {
			t.Errorf("%s: %d events were delivered, want %d", step, got, want)
		}
	}
	seal := func(s *signer) []byte { return s.seal(name, []byte(object), now) }

	expect("before any statement", []byte(object), 0)

	old := seal(server)
	now = now.Add(2 * eventLifetime)
	early := seal(server)
	expect("ahead of its statement", early, 0)
	v.trust("a", &Statement{Tags: map[string]string{signerTag: server.tag()}, EventFloor: server.floor(now)})
	expect("after its statement", nil, 1)
	expect("repeated", early, 0)
	expect("from before this node's start", old, 0)
	expect("unsigned", []byte(object), 0)
	expect("signed by a client node", seal(other), 0)
	expect("changed", bytes.Replace(seal(server), []byte("deploy"), []byte("reboot"), 1), 0)
	expect("renamed", server.seal("holdfast:other", []byte(object), now), 0)
	first, second := seal(server), seal(server)
	expect("overtaking", second, 1)
	expect("overtaken", first, 1)
	v.trust("b", &Statement{})
	expect("unsigned, after a statement without a key", []byte(object), 0)

	now = now.Add(2 * eventLifetime)
	if expect("later", nil, 0); len(v.held) > 0 {
		t.Errorf("%d events are still held", len(v.held))
	}
	var e Event
	if err := json.Unmarshal(first, &e); err != nil || e.Name != "deploy" {
		t.Errorf("the sealed event decodes as %+v: %v", e, err)
	}
}

func FuzzOpenSeal(f *testing.F) {
	f.Add(newSigner().seal("a", []byte(`{"a":1}`), time.Now()))
	f.Add([]byte(sealStart + sealEnd))
	f.Fuzz(func(t *testing.T, payload []byte) {
		if tag, _ := openSeal("b", payload); tag != "" {
			t.Errorf("%q passes as an event of another name", payload)
		}
	})
}

// An event is delivered exactly once, unless more than replayWindow others have overtaken it.
func TestReplayWindow(t *testing.T) {
	var s source
	delivered := map[uint64]bool{}
	highest := uint64(2 * replayWindow)
	for _, step := range []uint64{0, 1, 2, 63, replayWindow - 1, replayWindow, replayWindow + 1, 1 << 40, 1} {
		highest += step
		for _, age := range []uint64{0, 1, 63, replayWindow, replayWindow + 1, 0, replayWindow} {
			number := highest - age
			want := !delivered[number] && age <= replayWindow
			delivered[number] = true
			if got := s.first(number); got != want || s.seen.BitLen() > replayWindow+1 {
				t.Fatalf("event %d after %d: got %t with %d bits", number, highest, got, s.seen.BitLen())
			}
		}
	}
}
