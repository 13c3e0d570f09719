// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package presented watches the expiry of the certificates that clients present to a node.
//
// It records only chains that lead to a CA of the listener, so a stranger cannot put a name into the status or the log. It keeps
// them in memory, and learns them again after a restart as the clients reconnect.
package presented

import (
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

const (
	// maxCertificates bounds the records. Those that expire last give way.
	maxCertificates = 1000
	// maxName is the number of characters of a name that are kept.
	maxName = 64
	// rememberUse is how long a certificate counts as in use after its last connection. It spans the runs of a daily job.
	rememberUse = 25 * time.Hour
	// rememberRefusal is how long a refusal is reported.
	rememberRefusal = time.Hour
	// overlap is how long a certificate that another instance of a client still uses must be idle before a renewal replaces it.
	overlap = 10 * time.Minute
)

// A record stands for the certificates that have one name and one expiry.
type record struct {
	name     string
	issuer   string // of an intermediate or CA that expires before the certificate itself, or empty
	validity health.Validity
	from     string // the address that presented it first

	open      int       // connections
	usedAt    time.Time // the last start or end of a connection; zero if none was accepted
	refusedAt time.Time
	replaced  bool // a renewal has appeared since it was last presented
	stored    bool // it has found a place in the Watch
	logged    bool
}

// Watch has the certificates of one node's clients. It is safe for concurrent use.
type Watch struct {
	log hclog.Logger

	mu struct {
		sync.Mutex
		byName map[string][]*record // Invariant: no value is empty.
		count  int
	}
}

// New returns an empty Watch.
func New(log hclog.Logger) *Watch {
	w := &Watch{log: log}
	w.mu.byName = map[string][]*record{}
	return w
}

// Accepted records the verified chains of a new connection. The caller must call closed once, when that ends.
func (w *Watch) Accepted(chains [][]*x509.Certificate, from net.Addr) (closed func()) {
	seen, now := recordOf(chains, from), time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	r, known := w.findLocked(seen)
	w.replaceOlderLocked(r, known, now)
	if !known {
		w.addLocked(r, now)
	}
	r.open++
	r.usedAt, r.replaced = now, false
	if r.ending(now) {
		w.logLocked(r, expiring, now)
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		r.open--
		r.usedAt = time.Now()
		if r.dispensable(r.usedAt) {
			w.removeLocked(r.name, func(other *record) bool { return other == r })
		}
	}
}

// replaceOlderLocked removes the records that r renews. Those with open connections may belong to another instance of the
// client, and remain until these have ended.
func (w *Watch) replaceOlderLocked(r *record, known bool, now time.Time) {
	for _, old := range w.mu.byName[r.name] {
		recent := old.open > 0 || now.Sub(old.usedAt) < overlap || now.Sub(old.refusedAt) < overlap
		if old.validity.Until.Before(r.validity.Until) && (!known || !recent) {
			old.replaced, old.refusedAt = true, time.Time{}
		}
	}
	w.removeLocked(r.name, func(old *record) bool { return old.dispensable(now) })
}

// Refused records a chain that was refused as expired, if it led to one of roots until then.
func (w *Watch) Refused(chain []*x509.Certificate, roots *x509.CertPool, from net.Addr) {
	now := time.Now()
	chains := formerChains(chain, roots, now)
	if chains == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	r, known := w.findLocked(recordOf(chains, from))
	if !known {
		w.addLocked(r, now)
	}
	if r.refusedAt.IsZero() {
		r.logged = false
	}
	r.refusedAt, r.replaced = now, false
	w.logLocked(r, refused, now)
}

// findLocked returns the record that equals seen, or else seen.
func (w *Watch) findLocked(seen *record) (_ *record, known bool) {
	for _, r := range w.mu.byName[seen.name] {
		if r.validity.Until.Equal(seen.validity.Until) {
			return r, true
		}
	}
	return seen, false
}

// addLocked adds a record, unless all others matter more.
func (w *Watch) addLocked(r *record, now time.Time) {
	if w.mu.count >= maxCertificates {
		least := r
		for _, records := range w.mu.byName {
			for _, other := range records {
				if other.mattersLess(least, now) {
					least = other
				}
			}
		}
		if least == r {
			return
		}
		w.removeLocked(least.name, func(other *record) bool { return other == least })
	}
	w.mu.byName[r.name] = append(w.mu.byName[r.name], r)
	w.mu.count++
	r.stored = true
}

func (w *Watch) removeLocked(name string, remove func(*record) bool) {
	before := len(w.mu.byName[name])
	kept := slices.DeleteFunc(w.mu.byName[name], remove)
	w.mu.count -= before - len(kept)
	w.mu.byName[name] = kept
	if len(kept) == 0 {
		delete(w.mu.byName, name)
	}
}

// mattersLess prefers records that can still be reported, and then those that expire first. A new record counts as in use.
func (r *record) mattersLess(other *record, now time.Time) bool {
	if r.obsolete(now) != other.obsolete(now) {
		return r.obsolete(now)
	}
	return r.validity.Until.After(other.validity.Until)
}

func (r *record) obsolete(now time.Time) bool {
	isNew := r.usedAt.IsZero() && r.refusedAt.IsZero()
	return !isNew && !r.inUse(now) && !r.refused(now)
}

// dispensable reports whether a renewal has made the record unnecessary. One that was used until its expiry remains for a while,
// to show that a client which is refused next has the key.
func (r *record) dispensable(now time.Time) bool {
	provesKey := r.validity.Ended(now) && r.usedUntilExpiry() && now.Sub(r.usedAt) < rememberRefusal
	return r.replaced && r.open == 0 && !provesKey
}

func (r *record) inUse(now time.Time) bool {
	return r.open > 0 || now.Sub(r.usedAt) < rememberUse && !r.validity.Ended(now)
}

func (r *record) usedUntilExpiry() bool {
	return r.open > 0 || r.validity.Until.Sub(r.usedAt) < rememberUse
}

func (r *record) refused(now time.Time) bool { return now.Sub(r.refusedAt) < rememberRefusal }

func (r *record) ending(now time.Time) bool {
	return r.validity.Ending(now) && !r.validity.ShortLived() && r.inUse(now)
}

func (r *record) describe(now time.Time) string {
	if r.issuer != "" {
		return fmt.Sprintf("%s from %s, whose issuer %s %s", r.name, r.from, r.issuer, r.validity.End(now))
	}
	return fmt.Sprintf("%s from %s %s", r.name, r.from, r.validity.End(now))
}

const next = "Issue a new certificate with the same name, and make the client load it. holdfast status shows the name to a token with operator read"

var (
	expiring = api.Problem{Kind: string(health.ClientCertificate), What: "the certificate of a client expires soon", Next: next}
	refused  = api.Problem{Kind: string(health.ClientCertificate), What: "a client is refused because its certificate has expired", Next: next}
)

func (w *Watch) logLocked(r *record, p api.Problem, now time.Time) {
	if !r.logged && r.stored {
		r.logged = true
		w.log.Warn(p.What, "why", r.describe(now), "next", p.Next)
	}
}

// Problems reports the certificates that are refused, and those in use that expire soon. The result must pass health.Readable.
func (w *Watch) Problems(now time.Time) (found []api.Problem) {
	var ended, ending []api.Subject
	refusals := refused
	subject := func(r *record) api.Subject {
		return api.Subject{Type: api.SubjectCertificate, Name: r.name, Detail: r.describe(now)}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, records := range w.mu.byName {
		for _, r := range records {
			switch {
			case r.refused(now):
				ended = append(ended, subject(r))
				// A refused caller has not proved that it has the key, so a copy of an old certificate must not page anyone.
				refusals.Failing = refusals.Failing || r.usedUntilExpiry()
			case r.ending(now):
				ending = append(ending, subject(r))
			}
		}
	}
	if ended != nil {
		found = append(found, *health.About(refusals, ended...))
	}
	if ending != nil {
		found = append(found, *health.About(expiring, ending...))
	}
	return found
}
