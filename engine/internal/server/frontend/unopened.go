// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// reopenInterval is the time between attempts to open a DNS port.
const reopenInterval = 5 * time.Second

// unopened holds a problem for each configured listener that the node runs without.
type unopened struct {
	mu  sync.Mutex
	all map[string]api.Problem // by listener
}

// add reports whether this is the listener's first failure.
func (u *unopened) add(listener string, err error, next string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		u.all = map[string]api.Problem{}
	}
	_, known := u.all[listener]
	u.all[listener] = api.Problem{Kind: string(health.Other), What: listener + " cannot be opened", Why: err.Error(), Next: next}
	return !known
}

func (u *unopened) remove(listener string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.all, listener)
}

func (u *unopened) problems() (found []api.Problem) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, listener := range slices.Sorted(maps.Keys(u.all)) {
		found = append(found, u.all[listener])
	}
	return found
}

// listenDNS opens DNS at each address, and returns those at which it failed.
func (f *Frontend) listenDNS(cfg dnsserver.Config, addresses []string) (closed []string) {
	for _, address := range addresses {
		one := cfg
		one.Address = address
		listener := "the DNS port at " + address
		dns, err := dnsserver.Start(one)
		if err == nil {
			f.dns = append(f.dns, dns)
			f.unopened.remove(listener)
			continue
		}
		closed = append(closed, address)
		if f.unopened.add(listener, err, "Free the port, which the node keeps trying, or change ports.dns") {
			cfg.Logger.Error("this node does not serve DNS until it can open the port", "address", address, "error", err)
		}
	}
	f.explainer.Store(dnsserver.NewExplainer(cfg, len(f.dns) > 0))
	return closed
}
