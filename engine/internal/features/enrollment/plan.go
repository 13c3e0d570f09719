// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enrollment

import (
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A situation is what a server knows when it maintains the list of authorities.
type situation struct {
	settings map[string]string
	// self is this server, and servers are all members of the raft configuration.
	self    string
	servers []string
	// held is the ID of the key that this server has, or empty.
	held string
	// signs is false if this server has the key of its CA, and so needs no authority.
	signs bool
	// ttl is the lifetime of a client node's certificate.
	ttl time.Duration
	now time.Time
}

// A plan is what a server does about a situation.
type plan struct {
	// keep is the authority that it signs with. Its Cert is nil if there is none.
	keep authority.Authority
	// create means that it needs a new authority. A key that is not listed is never added again, because it may have been dropped
	// after a leak.
	create bool
	change authority.Change
}

func (s situation) plan() plan {
	p := plan{change: authority.Change{}}
	all := authority.In(s.settings)
	for _, a := range all {
		own := a.Server() == s.self
		switch {
		case !a.Active():
			if s.now.After(a.Retired.Add(s.ttl)) { // its last certificate has expired
				p.change.Drop(a)
			}
		case own && s.signs && a.ID() == s.held && !endsSoon(a, s.now):
			p.keep = a
		case own, !slices.Contains(s.servers, a.Server()):
			p.change.Retire(a, s.now)
		}
	}
	for name := range s.settings {
		listed, isMark := strings.CutSuffix(name, settings.RetiredSuffix)
		if _, exists := s.settings[listed]; isMark && settings.IsAuthority(name) && !exists { // it was retired and dropped concurrently
			p.change[name] = nil
		}
	}
	p.create = s.signs && p.keep.Cert == nil
	return p
}

// endsSoon reports whether an authority is in the last tenth of its lifetime.
func endsSoon(a authority.Authority, now time.Time) bool {
	return a.Cert.NotAfter.Sub(now) < a.Cert.NotAfter.Sub(a.Cert.NotBefore)/10
}
