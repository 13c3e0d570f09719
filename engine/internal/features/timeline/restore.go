// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrestore"
)

// maxRestoreBytes limits the sum of the commands that restore ACL objects. It exceeds the longest one, and leaves the whole set
// within the size of one exchange.
const maxRestoreBytes = 4 << 20

// restoreCommand returns the command that restores the former row of an ACL object. It is empty for tokens and auth methods, which
// have secrets.
func restoreCommand(prefix string, row []byte) string {
	switch prefix {
	case acl.PolicyPrefix:
		return commandFor[api.ACLPolicy](row)
	case acl.RolePrefix:
		return commandFor[api.ACLRole](row)
	case acl.RulePrefix:
		return commandFor[api.ACLBindingRule](row)
	}
	return ""
}

func commandFor[T aclrestore.Object](row []byte) string {
	var object T
	if json.Unmarshal(row, &object) != nil { // a new object has no former row
		return ""
	}
	return aclrestore.Command(object)
}

// completesRevival reports whether a notice is of the second of the two writes that revive an object, which is no change of its own.
// The first leaves a space after the JSON.
func completesRevival(n *kv.Notice) bool {
	return n.Kind == api.TimelineACL && !n.Removed && bytes.HasSuffix(n.Former(), []byte(" "))
}

// trimRestores removes the commands from the oldest events until the others fit. The events stay.
func (s *set) trimRestores(of *series) {
	left := maxRestoreBytes
	for i, r := range slices.Backward(of.records) {
		left -= len(r.Restore)
		if left < 0 && r.Restore != "" {
			trimmed := *r
			trimmed.Restore = ""
			of.records[i], s.byID[r.ID] = &trimmed, &trimmed
		}
	}
}
