// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package machines

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// keyRE matches the ID of a key, its URL and its full resource name, each with or without a version.
var keyRE = lazyregexp.New(`^(?:(?:https:)?//cloudkms\.googleapis\.com/(?:v1/)?)?(projects/([^/\s]+)/locations/([^/\s]+)/keyRings/[^/\s]+/cryptoKeys/[^/\s]+)(?:/cryptoKeyVersions/\d+)?$`)

// Key is a Cloud KMS key. The zero value stands for Google's default encryption.
type Key struct {
	ID                string // projects/P/locations/L/keyRings/R/cryptoKeys/K
	Project, Location string
}

// ParseKey returns the key that text names, or the zero value if it names none.
func ParseKey(text string) Key {
	m := keyRE.FindStringSubmatch(text)
	if m == nil {
		return Key{}
	}
	return Key{ID: m[1], Project: m[2], Location: m[3]}
}

var errKey = errors.New("not the ID of a Cloud KMS key")

// CheckKey returns an error unless text names a key.
func CheckKey(text string) error {
	if ParseKey(text).ID == "" {
		return errKey
	}
	return nil
}
