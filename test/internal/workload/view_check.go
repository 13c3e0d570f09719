// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"errors"
	"fmt"
	"slices"
)

// The ways in which a read of a service can be wrong.
var (
	errForbiddenInstance = errors.New("the response has an instance that the token may not see")
	errUnknownState      = errors.New("the catalog was never in this state")
	errOutdated          = errors.New("the response lacks an acknowledged write")
	errAfterRevocation   = errors.New("the response has data from after the revocation")
	errIndexDecreased    = errors.New("the index decreased")
	errIndexReused       = errors.New("two states have the same index")
)

// viewHistory is what happened to one service. The service has no instances before its first write.
type viewHistory struct {
	writes      []viewWrite
	revocations []op
	reads       []viewRead // successful ones
}

// A viewWrite atomically replaces all instances, so the catalog is always in the state of one write, in whichever order
// they took effect. One healthy instance that every reader sees differs in each write.
type viewWrite struct {
	op
	instances []instance // sorted by address
}

type instance struct {
	address string // a DNS response has no other field
	id      string
	host    host
	// These are the states of its two checks.
	critical, hostCritical bool
}

// A host is one of the three catalog nodes of a service.
type host string

const (
	steadyHost host = "steady"
	flakyHost  host = "flaky"
	hiddenHost host = "hidden" // only the management token sees it
)

// A readMode is a way to read a service.
type readMode string

const (
	defaultMode readMode = "default"
	staleMode   readMode = "stale"
	cachedMode  readMode = "cached"
	dnsMode     readMode = "DNS"
	explainMode readMode = "explanation"
)

// showsDNS reports whether a read returns only the addresses of the healthy instances, without an index.
func (m readMode) showsDNS() bool { return m == dnsMode || m == explainMode }

// A reader is a mode with its permissions.
type reader struct {
	mode       readMode
	restricted bool // it may not see hiddenHost
	revocable  bool // the revocations affect it
}

type viewRead struct {
	op
	reader
	index     uint64     // 0 for DNS
	instances []instance // sorted by address
	// source identifies a replica or a client node's views, whose index never decreases. It is empty if that is not known.
	source string
	// ofKeys means that a default read need not reflect a revocation that no write has followed.
	ofKeys bool
	after  uint64 // the index that the request sent
}

// expected returns what a reader gets for a state of the service.
func (r reader) expected(all []instance) (visible []instance) {
	for _, in := range all {
		switch {
		case r.restricted && in.host == hiddenHost:
		case !r.mode.showsDNS():
			visible = append(visible, in)
		case !in.critical && !in.hostCritical:
			visible = append(visible, instance{address: in.address})
		}
	}
	return visible
}

// check returns the first violation. No rule involves a duration, so all hold under any fault: a client node that is cut off
// may serve its last view for any time, but it must not learn anything newer for a revoked token.
func (h viewHistory) check() error {
	for _, r := range h.reads {
		if err := h.checkContent(r); err != nil {
			return fmt.Errorf("%w: %s", err, r.describe())
		}
		for _, earlier := range h.reads {
			if err := r.checkIndex(earlier); err != nil {
				return fmt.Errorf("%w: %s, and then %s", err, earlier.describe(), r.describe())
			}
		}
	}
	return nil
}

func (r viewRead) describe() string {
	return fmt.Sprintf("the read %v by %+v returned index %d with %+v", r.op, r.reader, r.index, r.instances)
}

func (h viewHistory) checkContent(r viewRead) error {
	revokedBefore := func(o op) bool {
		return r.revocable && slices.ContainsFunc(h.revocations, func(revocation op) bool { return revocation.precedes(o) })
	}
	if r.restricted && slices.ContainsFunc(r.instances, h.isHidden) {
		return errForbiddenInstance
	}
	mayBeRevoked := r.revocable && slices.ContainsFunc(h.revocations, func(o op) bool { return o.mayAffect(r.op) })
	if mayBeRevoked && len(r.instances) == 0 {
		return nil
	}
	// An explanation filters the view of DNS with the caller's cached token, like other reads under /v1/agent. Until the node
	// learns of a revocation, it may therefore show newer data, and at that moment only a part of it.
	if mayBeRevoked && r.mode == explainMode {
		if !slices.ContainsFunc(h.writes, r.showsPartOf) {
			return errUnknownState
		}
		return nil
	}
	shown := op{outcome: acknowledged, ret: -1} // the initial state
	if len(r.instances) > 0 {
		i := slices.IndexFunc(h.writes, func(w viewWrite) bool { return slices.Equal(r.expected(w.instances), r.instances) })
		if i < 0 || !h.writes[i].mayAffect(r.op) {
			return errUnknownState
		}
		shown = h.writes[i].op
		if revokedBefore(shown) || (!r.ofKeys && r.mode == defaultMode && revokedBefore(r.op)) {
			return fmt.Errorf("%w %v, written %v", errAfterRevocation, h.revocations, shown)
		}
	}
	for _, w := range h.writes {
		if r.mode == defaultMode && shown.precedes(w.op) && w.precedes(r.op) {
			return fmt.Errorf("%w %v", errOutdated, w.op)
		}
	}
	return nil
}

// showsPartOf reports whether a write can be the source of every instance that the read returned.
func (r viewRead) showsPartOf(w viewWrite) bool {
	visible := r.expected(w.instances)
	for _, in := range r.instances {
		if !slices.Contains(visible, in) {
			return false
		}
	}
	return w.mayAffect(r.op)
}

func (h viewHistory) isHidden(seen instance) bool {
	return slices.ContainsFunc(h.writes, func(w viewWrite) bool {
		return slices.ContainsFunc(w.instances, func(in instance) bool { return in.host == hiddenHost && in.address == seen.address })
	})
}

// checkIndex compares two reads with the same permissions. A revocation empties a response without changing its index.
func (r viewRead) checkIndex(earlier viewRead) error {
	ordered := r.mode == defaultMode && earlier.mode == defaultMode || r.source != "" && r.source == earlier.source
	switch {
	case r.mode.showsDNS() || earlier.mode.showsDNS() || r.restricted != earlier.restricted:
	case r.revocable && (len(r.instances) == 0 || len(earlier.instances) == 0):
	case r.ofKeys && r.index == r.after && slices.Equal(r.instances, earlier.instances): // an unchanged list keeps the client's index
	case r.index == earlier.index && !slices.Equal(r.instances, earlier.instances):
		return errIndexReused
	case ordered && earlier.precedes(r.op) && r.index < earlier.index:
		return errIndexDecreased
	}
	return nil
}
