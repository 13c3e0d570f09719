// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import "time"

// expiryWarning is how long before its expiry a credential is reported, which leaves time to find who can issue a new one.
const expiryWarning = 30 * 24 * time.Hour

// minLifetime is the shortest lifetime of a credential that people renew by hand.
const minLifetime = 7 * 24 * time.Hour

// Validity is the period in which a certificate or token is accepted.
type Validity struct{ From, Until time.Time }

// Ending reports whether the period has ended, or ends soon. A short one is reported only in its last quarter: daily issuers have
// their own schedule, and a node's agent renews in the last third.
func (v Validity) Ending(now time.Time) bool { return !now.Before(v.EndingAt()) }

// EndingAt returns the time from which the period is Ending.
func (v Validity) EndingAt() time.Time { return v.Until.Add(-min(expiryWarning, v.Lifetime()/4)) }

// Ended reports whether the period is over.
func (v Validity) Ended(now time.Time) bool { return !now.Before(v.Until) }

// ShortLived reports whether the period is that of an automatic issuer, which may renew at any point of it.
func (v Validity) ShortLived() bool { return v.Lifetime() < minLifetime }

// Lifetime returns the length of the period.
func (v Validity) Lifetime() time.Duration { return v.Until.Sub(v.From) }

// End returns a clause such as "expires at 2026-05-01T12:00:00Z".
func (v Validity) End(now time.Time) string {
	verb := "expires"
	if v.Ended(now) {
		verb = "expired"
	}
	return verb + " at " + v.Until.UTC().Format(time.RFC3339)
}
