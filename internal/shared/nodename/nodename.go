// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package nodename defines which names a node may have, and how the ID of a raft server contains one.
package nodename

import (
	"errors"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// Rule describes the valid names, for error messages.
const Rule = "Use letters, digits, dashes and underscores: 63 at most between dots, with a letter or digit at both ends."

const (
	maxLength = 253
	// suffixLength is the number of hexadecimal digits in the suffix of a server ID.
	suffixLength = 8
)

var label = lazyregexp.New(`^[a-zA-Z0-9]([a-zA-Z0-9_-]{0,61}[a-zA-Z0-9])?$`)

// Check returns why a node cannot have this name.
func Check(name string) error {
	for part := range strings.SplitSeq(name, ".") {
		if len(name) > maxLength || !label.MatchString(part) {
			return errors.New("not a name")
		}
	}
	if OfServer(name) != name {
		return errors.New("not a name: a dot and eight hexadecimal digits at the end are reserved for server IDs")
	}
	return nil
}

// OfServer returns the node name in a server ID. The ID is the name, or for a store that joined later, the name with a
// suffix as in "b.7c1e90d2".
func OfServer(id string) string {
	dot := len(id) - suffixLength - 1
	if dot < 0 || id[dot] != '.' || strings.Trim(id[dot+1:], "0123456789abcdef") != "" {
		return id
	}
	return id[:dot]
}
