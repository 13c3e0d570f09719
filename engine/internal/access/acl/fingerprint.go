// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// Fingerprint identifies which names of a resource the identity may read. Identities with equal fingerprints may read the
// same names, so they can share a result. It is empty for an identity that may read every name. r must be a resource whose
// rules apply to names, such as nodes or services.
func (i *Identity) Fingerprint(r aclrules.Resource) string {
	if i.MayAll(r, "", aclrules.Read) {
		return ""
	}
	b := fmt.Appendf(make([]byte, 0, 256), "%d %t %t %t;", r, i.allows, i.rules.mode.Allows, i.rules.anyCase)
	var kind byte
	add := func(name []byte, a aclrules.Access) bool {
		b = append(binary.AppendUvarint(append(b, kind, byte(a)), uint64(len(name))), name...)
		return false
	}
	rules := i.rules.spelled[r] // the case-folded rules are derived from these
	kind = 'e'
	rules.exact.Root().Walk(add)
	kind = 'p'
	rules.prefix.Root().Walk(add)
	sum := sha256.Sum256(b)
	return string(sum[:])
}
