// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Without withControl, the node obeys both requests from the switch on.
func TestLeaveAndReloadMeanTheAgent(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.is(m.call(http.MethodPut, reloadPath, ""), "200 agent")
		m.is(m.call(http.MethodPut, leavePath, ""), "200 agent")

		m.step(switching)
		held := m.call(http.MethodPut, reloadPath, "")
		m.is(held, waiting)
		for _, phase := range []migrateproto.Phase{switched, finalized} {
			m.step(phase)
			pass(time.Minute / 2)
			m.set(func(w *world) { w.fenced = false }) // an agent leaves without its servers
			m.is(m.call(http.MethodPut, leavePath, ""), "200 agent")
			m.is(m.call(http.MethodPut, reloadPath, ""), "409 Holdfast serves this machine")
		}
		m.is(held, "409 Holdfast serves this machine")

		m.set(func(w *world) {
			w.onAgent = func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "Permission denied", http.StatusForbidden) }
		})
		m.is(m.call(http.MethodPut, leavePath, ""), "403 Permission denied\n"+textFencedLeave)
		_ = m.agent.Close()
		m.is(m.call(http.MethodPut, leavePath, ""), "502")

		m.front.Retire()
		m.is(m.call(http.MethodPut, reloadPath, ""), "200 node")
		m.is(m.call(http.MethodPut, leavePath, ""), "200 node")
	})
}

func TestNamesOwnPort(t *testing.T) {
	tcp := &net.TCPAddr{Port: 18500}
	for _, c := range []struct {
		host  string
		local net.Addr
		want  bool
	}{{"127.0.0.1:18500", tcp, true}, {"localhost:8500", tcp, false}, {"consul.internal", tcp, false}, {"localhost", &net.UnixAddr{}, true}} {
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, c.local)
		if got := namesOwnPort(httptest.NewRequestWithContext(ctx, http.MethodPut, "http://"+c.host+leavePath, nil)); got != c.want {
			t.Errorf("%s at %s: got %t", c.host, c.local, got)
		}
	}
}
