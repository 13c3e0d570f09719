// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// minLifetime is how long a token must remain valid to be created in Consul. Consul requires a minute, and the rest allows for
// the time until the write, and for different clocks.
const minLifetime = time.Minute + 15*time.Second

// translate brings the results of portable into the form in which Holdfast stores them, so that they compare equal if Consul
// cannot tell them apart. It modifies both lists, and returns the source's. consul.put reverses the translation.
func translate(source, target objects, from, to Product, now time.Time) (_ objects, warnings []string) {
	switch {
	case to == Consul:
		source, warnings = withoutExpiring(source, target, now)
		warnings = append(warnings, loginWarning(source, target)...)
		target.forHoldfast(source)
	case from != Holdfast:
		warnings = source.forHoldfast(target)
	}
	return source, warnings
}

// forHoldfast changes the objects of Consul that Holdfast would refuse or treat differently, and describes the changes. It
// also adds what only their versions in Holdfast can express.
func (all objects) forHoldfast(inHoldfast objects) (warnings []string) {
	own, theirs := all.byRef(), inHoldfast.byRef()
	for i := range all {
		o := &all[i]
		if o.Unsupported != "" {
			continue
		}
		some := relax(o)
		switch other := theirs[o.Folded()]; {
		case other == nil || equal(o, other):
		case o.Method != nil && sameInConsul(o.Method, other.Method):
			o.Method, some = other.Method, nil
		case o.Token != nil && o.AuthMethod() == "" && o.SecretHash == other.SecretHash:
			if method := (migrateproto.Ref{Kind: migrateproto.KindMethod, ID: other.AuthMethod()}); own[method.Folded()] != nil {
				o.Token = new(*o.Token)
				o.Token.AuthMethod = method.ID
			}
		}
		warnings = append(warnings, some...)
	}
	return warnings
}

// relax changes an object that works in Consul so that Holdfast's stricter rules accept it. It does not modify what o points to.
func relax(o *migrateproto.Object) (warnings []string) {
	switch {
	case o.Method != nil:
		o.Method, warnings = methodForHoldfast(o.Method)
	case o.Token != nil && o.ID != strings.ToLower(o.ID):
		warnings = []string{fmt.Sprintf("The accessor ID of token %s is stored in lower case. Both spellings find it.", nameOf(o))}
		o.ID, o.Token = strings.ToLower(o.ID), new(*o.Token)
		o.Token.AccessorID = o.ID
	case o.Query != nil && o.Query.Template.Type == "" && o.Query.Template.Regexp != "":
		warnings = []string{fmt.Sprintf("Query %q loses its Template.Regexp, which has no effect without a Template.Type.", nameOf(o))}
		o.Query = new(*o.Query)
		o.Query.Template.Regexp = ""
	case o.Check != nil && !slices.Contains([]string{"", api.HealthPassing, api.HealthWarning, api.HealthCritical}, o.Check.Status):
		warnings = []string{fmt.Sprintf("Check %q gets the status warning in place of %.40q, which is also neither passing nor critical.", nameOf(o), o.Check.Status)}
		o.Check = new(*o.Check)
		o.Check.Status = api.HealthWarning
	}
	return warnings
}

func sameInConsul(a, b *api.ACLAuthMethod) bool {
	return equal(new(migrateproto.OfMethod(*methodForConsul(a))), new(migrateproto.OfMethod(*methodForConsul(b))))
}

// withoutExpiring omits the tokens that expire too soon for Consul to create them. A later expiry would widen access.
func withoutExpiring(source, inConsul objects, now time.Time) (_ objects, warnings []string) {
	existing, before := inConsul.byRef(), len(source)
	source = slices.DeleteFunc(source, func(o migrateproto.Object) bool {
		return o.Token != nil && existing[o.Folded()] == nil && o.Token.ExpirationTime != nil && o.Token.ExpirationTime.Sub(now) < minLifetime
	})
	if n := before - len(source); n > 0 {
		warnings = []string{fmt.Sprintf("Tokens that expire within %v (%d) are not copied, because Consul refuses to create them.", minLifetime, n)}
	}
	return source, warnings
}

// loginWarning describes the login tokens that Consul has or gets as ordinary tokens.
func loginWarning(source, inConsul objects) []string {
	existing, n := inConsul.byRef(), 0
	for i := range source {
		o, old := &source[i], existing[source[i].Folded()]
		if o.Token != nil && o.AuthMethod() != "" && (old == nil && o.Secret != "" || old != nil && old.AuthMethod() == "") {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	return []string{fmt.Sprintf("Tokens of logins to Holdfast (%d) are ordinary tokens in Consul, where neither a logout nor deleting their auth method removes them. "+
		"Delete those that do not expire when their holders have stopped.", n)}
}
