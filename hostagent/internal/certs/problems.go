// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Problems returns the warnings about the certificates p, which may be nil. started is when the agent started.
func Problems(p *agentapi.PKI, started time.Time) []agentapi.Problem {
	return append(expiringCA(p, time.Now()), exposedCA(p, started)...)
}

// caWarning is how long before a CA expires the status starts to warn. Operators need time to schedule a rotation, and
// node certificates expire with their CA.
const caWarning = 90 * 24 * time.Hour

// expiringCA reports the approaching expiry of a CA that the node depends on: the newest CA or, during a rotation, the
// issuer of the node's certificate.
func expiringCA(p *agentapi.PKI, now time.Time) []agentapi.Problem {
	if p == nil || len(p.CAs) == 0 || p.External { // the engine reports the expiry of external CAs
		return nil
	}
	end, next := p.CAs[0].NotAfter, "Change the value of tls.ca_rotation, or run `holdfast tls rotate -ca`; the cluster stays available during the rotation."
	for _, ca := range p.CAs {
		if p.Certificate != nil && p.Certificate.Issuer == ca.Fingerprint && ca.NotAfter.Before(end) {
			end, next = ca.NotAfter, "A CA rotation is incomplete: apply again, or run `holdfast tls rotate -ca`, to resume it; the cluster stays available during the rotation."
		}
	}
	left := end.Sub(now)
	if left >= caWarning {
		return nil
	}
	why := fmt.Sprintf("it expires at %s, in %d days, after which the servers cannot connect to each other", end.UTC().Format(time.RFC3339), int(left/(24*time.Hour)))
	if left < 0 {
		why = fmt.Sprintf("it expired at %s: the servers cannot connect to each other", end.UTC().Format(time.RFC3339))
	}
	return []agentapi.Problem{{What: "the cluster's CA needs rotation", Why: why, Next: next,
		At: end.Add(-caWarning), Beside: true, Kind: string(health.Certificate)}}
}

// exposedCA advises a rotation for as long as a client node trusts a CA whose key it had.
func exposedCA(p *agentapi.PKI, since time.Time) []agentapi.Problem {
	if p == nil || !p.Exposed {
		return nil
	}
	return []agentapi.Problem{{
		What: "this client node had the CA key", Why: "the key was deleted, but a copy of it or of the node's previous certificate can still be used to act as a server",
		Next: "Change tls.ca_rotation and apply, or run `holdfast tls rotate -ca`. API clients then need new certificates.",
		At:   since, Beside: true, Kind: string(health.Certificate),
	}}
}
