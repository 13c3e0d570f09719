// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"net"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/autojoin"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

const noDatacenterName = "other datacenters accept only a certificate of an external CA with the name server.DATACENTER.DOMAIN"

// unfitForWAN reports whether a server has TLS, but cannot identify itself to other datacenters.
func unfitForWAN(certs *pki.Certs) bool { return certs != nil && !certs.Current().NamesDatacenter() }

// joinWAN gives a server with retry_join_wan its WAN port, or else a problem. certs is nil without TLS.
func joinWAN(c *engineconfig.Config, cfg *node.Config, certs *pki.Certs) {
	w := c.WAN
	if w == nil {
		return
	}
	if unfitForWAN(certs) {
		p := api.Problem{
			Kind: string(health.Other), What: "retry_join_wan has no effect", Why: noDatacenterName,
			Next: "Replace the key with other_datacenters, or use one external CA for all datacenters",
		}
		cfg.Logger.Warn(p.What, "why", p.Why, "next", p.Next)
		cfg.ConfigProblems = append(cfg.ConfigProblems, p)
		return
	}
	port := strconv.Itoa(w.Port)
	cfg.WAN = &node.WAN{
		Address: net.JoinHostPort(w.Host, port), Advertise: net.JoinHostPort(w.Advertise, port),
		Lookup: autojoin.NewFinder(w.Join, w.Port).Addresses, Key: c.Gossip.Key,
	}
	if certs != nil {
		cfg.WAN.Security = certs
	}
}
