// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package settings

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// The name prefixes of the settings that revoke certificates of client nodes and API clients. They are ACL settings, so that
// changing one needs the permission to manage ACLs, and an apply that omits one leaves it in place.
const (
	// RevokedNode, followed by the name of a client node or an API client, revokes all certificates for that name.
	RevokedNode = ACLPrefix + "revoked.node."
	// RevokedKey, followed by the ID of a public key, revokes all certificates for that key.
	RevokedKey = ACLPrefix + "revoked.key."
	// RevokedCertificate, followed by the ID of a certificate, revokes only that one. Its value is the certificate's expiry.
	RevokedCertificate = ACLPrefix + "revoked.cert."
)

// keepExpired is how long a revocation outlasts its certificate, because a node whose clock is behind still accepts that.
const keepExpired = 7 * 24 * time.Hour

// revocationName matches the valid names. Replicas validate changes against it, so it must not change.
var revocationName = lazyregexp.New(`^acl\.revoked\.(node\.[!-~]{1,255}|key\.[0-9a-f]{32})$`)

func lookupRevocation(name string) (Setting, bool) {
	if !revocationName.MatchString(name) {
		return Setting{}, false
	}
	return Setting{Name: name, Kind: KindChoice, Choices: []string{"false", "true"}, Default: func(bool) string { return "false" }, Level: formatlevel.V10}, true
}

func checkRevokedCertificate(id, expiry string) error {
	switch {
	case !hashID.MatchString(id):
		return errors.New("the ID of a certificate has 32 hexadecimal digits")
	case !utcTime.MatchString(expiry):
		return errors.New("the value is not the certificate's expiry, such as 2006-01-02T15:04:05Z")
	}
	return nil
}

// IsRevokedCertificate reports whether a setting revokes a single certificate.
func IsRevokedCertificate(name string) bool { return strings.HasPrefix(name, RevokedCertificate) }

// DropExpiredRevocations extends a change that revokes a certificate, so that it also resets the current revocations whose
// certificates have long expired. Their number therefore grows only with that of valid certificates.
func DropExpiredRevocations(change map[string]*string, current map[string]string, now time.Time) {
	revokes := false
	for name, value := range change {
		revokes = revokes || value != nil && IsRevokedCertificate(name)
	}
	if !revokes {
		return
	}
	for name, value := range current {
		if _, changed := change[name]; changed || !IsRevokedCertificate(name) {
			continue
		}
		expiry, err := time.Parse(time.RFC3339, value)
		if err == nil && now.Sub(expiry) > keepExpired {
			change[name] = nil
		}
	}
}

// Revocations are the names of the settings that revoke certificates, in lower case and sorted.
type Revocations []string

// RevocationsIn returns the revocations among settings.
func RevocationsIn(set map[string]string) (all Revocations) {
	for name, value := range set {
		byHolder := strings.HasPrefix(name, RevokedNode) || strings.HasPrefix(name, RevokedKey)
		if byHolder && value == "true" || IsRevokedCertificate(name) {
			all = append(all, strings.ToLower(name))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Union returns the revocations that are in r or among names, which may be in any order.
func (r Revocations) Union(names []string) Revocations {
	all := slices.Concat(r, names)
	slices.Sort(all)
	return slices.Compact(all)
}

// OfHolders returns the revocations of names and keys, which last until an operator withdraws them.
func (r Revocations) OfHolders() Revocations {
	return slices.DeleteFunc(slices.Clone(r), IsRevokedCertificate)
}

// Digest identifies the revocations. It is empty if there are none.
func (r Revocations) Digest() string {
	if len(r) == 0 {
		return ""
	}
	sum := sha256.Sum256([]byte(strings.Join(r, "\n")))
	return hex.EncodeToString(sum[:16])
}

// Has reports whether a name in lower case is among the revocations.
func (r Revocations) Has(name string) bool {
	_, found := slices.BinarySearch(r, name)
	return found
}

// Match returns the setting that revokes a name or a key, or the empty string. Either argument may be empty.
func (r Revocations) Match(node, keyID string) string {
	for _, name := range []string{RevokedNode + strings.ToLower(node), RevokedKey + keyID} {
		if r.Has(name) {
			return name
		}
	}
	return ""
}
