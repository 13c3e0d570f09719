// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A burst of callers waits for its turn, and silent callers are not queued.
func TestHandshakeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln := NewListener(Addr("a:1"))
		m := NewMux(Options{Node: "a", Logger: hclog.NewNullLogger(), MaxHandshakes: 2})
		m.listeners = []net.Listener{ln}
		m.Handle(Route{Kind: KindAPI}, "a", func(net.Conn, string) {})
		m.Serve()
		defer m.Close()
		connect := func() net.Conn {
			near, far := net.Pipe()
			go ln.Offer(far, "")
			return near
		}
		const callers = 20
		errs := make(chan error, callers)
		for range callers {
			go func() {
				conn := connect()
				time.Sleep(slotTimeout / 2)
				errs <- m.introduce(conn, Peer{ID: "a"}, Route{Kind: KindAPI}, permit{}.id)
			}()
		}
		for range callers {
			if err := <-errs; err != nil {
				t.Errorf("a caller of the burst: %v", err)
			}
		}

		for range callers {
			go func() { _, err := io.ReadAll(connect()); errs <- err }()
		}
		time.Sleep(slotTimeout)
		if synctest.Wait(); len(errs) != callers-2 {
			t.Errorf("%d of %d silent callers were disconnected", len(errs), callers)
		}
	})
}
