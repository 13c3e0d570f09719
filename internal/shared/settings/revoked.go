// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package settings

import (
	"regexp"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// The name prefixes of the settings that revoke certificates of client nodes. They are ACL settings, so that changing one needs the
// permission to manage ACLs, and an apply that omits one leaves it in place.
const (
	// RevokedNode, followed by a node's name, revokes all certificates for that name.
	RevokedNode = ACLPrefix + "revoked.node."
	// RevokedKey, followed by the ID of a public key, revokes all certificates for that key.
	RevokedKey = ACLPrefix + "revoked.key."
)

// revocationName matches the valid names. Replicas validate changes against it, so it must not change.
var revocationName = regexp.MustCompile(`^acl\.revoked\.(node\.[!-~]{1,255}|key\.[0-9a-f]{32})$`)

func lookupRevocation(name string) (Setting, bool) {
	if !revocationName.MatchString(name) {
		return Setting{}, false
	}
	return Setting{Name: name, Kind: KindChoice, Choices: []string{"false", "true"}, Default: func(bool) string { return "false" }, Level: formatlevel.V10}, true
}

// Revocations are the names of the settings that revoke certificates, in lower case and sorted.
type Revocations []string

// RevocationsIn returns the revocations among settings.
func RevocationsIn(set map[string]string) (all Revocations) {
	for name, value := range set {
		if value == "true" && (strings.HasPrefix(name, RevokedNode) || strings.HasPrefix(name, RevokedKey)) {
			all = append(all, strings.ToLower(name))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Has reports whether a name in lower case is among the revocations.
func (r Revocations) Has(name string) bool {
	_, found := slices.BinarySearch(r, name)
	return found
}

// Match returns the setting that revokes a certificate, or the empty string. Either argument may be empty.
func (r Revocations) Match(node, keyID string) string {
	for _, name := range []string{RevokedNode + strings.ToLower(node), RevokedKey + keyID} {
		if r.Has(name) {
			return name
		}
	}
	return ""
}
