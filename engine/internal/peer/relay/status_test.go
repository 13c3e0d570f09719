// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"bytes"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
)

func FuzzStatuses(f *testing.F) {
	f.Add([]byte(`{"ready":true,"has_leader":true,"peers":["a:1"],"policy":"deny","later":1}` + "\n" + `{"stopping":true}` + "\n"))
	f.Add([]byte("null\n{"))
	f.Fuzz(func(t *testing.T, stream []byte) {
		_ = readStatuses(bytes.NewReader(stream), func(s *Status) error {
			line, _ := json.Marshal(s)
			return readStatuses(bytes.NewReader(line), func(again *Status) error { // escapes can make the line too long
				if diff := cmp.Diff(s, again, cmpopts.EquateEmpty()); diff != "" {
					t.Error(diff)
				}
				return nil
			})
		})
	})
}

// pushing returns a new relay with two servers, which send a status unless it is nil, and then keep the stream open.
func (rig *transportRig) pushing(s *Status) *Relay {
	rig.status.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s != nil {
			_ = json.NewEncoder(w).Encode(s)
			_ = http.NewResponseController(w).Flush()
		}
		<-r.Context().Done()
	})))
	time.Sleep(time.Minute) // the first relay closes its link
	first := rig.relay
	return &Relay{
		Context: first.Context, Servers: func() []string { return []string{"a:1", "b:1"} }, Window: first.Window,
		Transport: first.Transport, Conns: first.Conns, Traits: first.Traits, Logger: first.Logger,
	}
}

func TestSlowServerIsNotPresumedToPush(t *testing.T) {
	withTransport(t, http.StatusSwitchingProtocols, func(t *testing.T, rig *transportRig) {
		r := rig.pushing(nil)
		for range 5 {
			r.Ready(t.Context())
			time.Sleep(time.Second)
			if r.Pushes("a:1") {
				t.Fatal("the server counts as pushing before its first status")
			}
		}
	})
}

func TestRequestLeavesAPausedServerThatPushes(t *testing.T) {
	withTransport(t, http.StatusSwitchingProtocols, func(t *testing.T, rig *transportRig) {
		rig.relay = rig.pushing(&Status{Ready: true})
		if !rig.relay.Ready(t.Context()) || !rig.relay.Pushes("a:1") {
			t.Fatal("no status has arrived")
		}
		rig.paused.Store(true)
		rig.handshake.Store(int64(450 * time.Millisecond))
		rig.expect("/v1/kv/k", http.StatusOK, multiplex.Protocol, 4*time.Second)
	})
}
