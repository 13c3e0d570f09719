// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// auditRefusalEvery is how often the refusals of one revocation are audited, because a revoked node keeps retrying.
const auditRefusalEvery = 10 * time.Minute

// revocations are the revoked certificates that a server enforces.
type revocations struct {
	current atomic.Pointer[settings.Revocations] // nil until the first SetRevoked
	audited sync.Map                             // setting → when a refusal was last audited
}

// Revoked returns the revoked certificates. A client node knows none.
func (f *Frontend) Revoked() settings.Revocations {
	if r := f.revocations.current.Load(); r != nil {
		return *r
	}
	return nil
}

// SetRevoked enforces the revocations among the cluster's settings, also on open connections. The first call, with the settings from before
// the start, is not audited. Calls must not be concurrent. It waits for no disk or peer.
func (f *Frontend) SetRevoked(set map[string]string) {
	now, before := settings.RevocationsIn(set), f.Revoked()
	if first := f.revocations.current.Swap(&now) == nil; first || slices.Equal(now, before) {
		return
	}
	audit := f.log.Named("audit")
	for _, name := range now {
		if !before.Has(name) {
			audit.Info("certificate revoked", "setting", name)
		}
	}
	for _, name := range before {
		if !now.Has(name) {
			f.revocations.audited.Delete(name)
			audit.Info("certificate revocation withdrawn", "setting", name)
		}
	}
	f.sockets.CloseRevoked(func(c peernet.Credential) bool { return now.Match(c.Node, c.KeyID) != "" })
	if pool := f.Gossip(); pool != nil {
		pool.Reconfirm()
	}
}

// refuseRevoked is the node's peernet.Revoker.
func (f *Frontend) refuseRevoked(c peernet.Credential, from net.Addr) error {
	if f.dropped(c) {
		return errDropped
	}
	if f.mux.NamesServer(c) {
		return errServerName
	}
	name := f.Revoked().Match(c.Node, c.KeyID)
	if name == "" {
		return nil
	}
	last, _ := f.revocations.audited.Load(name)
	if at, _ := last.(time.Time); time.Since(at) >= auditRefusalEvery {
		f.revocations.audited.Store(name, time.Now())
		f.log.Named("audit").Warn("a revoked certificate was refused", "node", c.Node, "key", c.KeyID, "from", from.String(), "setting", name)
	}
	return fmt.Errorf("%w by the setting %s", peernet.ErrRevoked, name)
}

// httpsConfig configures a TLS listener of the HTTP API.
func (f *Frontend) httpsConfig() *tls.Config {
	switch security, own := f.opts.Security, f.opts.Listeners.TLS; {
	case security == nil:
		return own
	case own != nil:
		return peernet.Revoker(f.refuseRevoked).HTTPSWith(security, own)
	}
	return peernet.Revoker(f.refuseRevoked).HTTPS(f.opts.Security)
}

// RevocationsProblem returns a notice that lists the revoked certificates, or nil.
func (f *Frontend) RevocationsProblem() *api.Problem {
	var all []api.Subject
	for _, name := range f.Revoked() {
		all = append(all, api.Subject{Type: api.SubjectSetting, Name: name, Detail: name})
	}
	if len(all) == 0 {
		return nil
	}
	if f.opts.Security == nil {
		return health.About(api.Problem{Kind: string(health.Unenforced), What: "certificates are revoked, but the cluster does not use TLS", Next: "Enable TLS"}, all...)
	}
	return health.About(api.Problem{
		Kind: string(health.Revoked), What: "the servers refuse revoked certificates of client nodes",
		Next: "Keep each revocation until its certificates have expired or the CA is rotated. Then remove it with holdfast tls revoke -undo",
	}, all...)
}
