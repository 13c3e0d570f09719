// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
)

// Inherit opens Listeners.Inherited, in addition to the node's own addresses. It does not block, and may be called only once.
func (f *Frontend) Inherit() { close(f.inherits) }

// inherited returns the addresses in Inherited that have a protocol.
func (l *Listeners) inherited(p redirect.Protocol) (addresses []string) {
	for _, r := range l.Inherited {
		if r.Protocol == p {
			addresses = append(addresses, r.Agent.String())
		}
	}
	return addresses
}

// serveInherited serves the API on listeners that open their ports after Inherit.
func (f *Frontend) serveInherited(cfg wiring.Config) {
	for _, p := range []redirect.Protocol{redirect.HTTP, redirect.HTTPS} {
		for _, address := range f.opts.Listeners.inherited(p) {
			late := f.newLateListener("the "+p.Name()+" port", "consul_agent", address, f.opts.listen)
			late.due = f.inherits
			secured := p == redirect.HTTPS
			f.serveClients(cfg, f.accept(late, secured), secured)
		}
	}
}
