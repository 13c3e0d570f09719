// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// Under the name consul, releases up to 0.5.0 checked the Host header and the roles of certificates, and kept the server port on
// loopback. No combination of keys selects all of that, and an upgrade must not loosen a check. A node's directory therefore
// records that it was created with Consul's checks, and a directory without that record keeps the strict ones.

const (
	// consulChecksFile is that record on a client node: an empty file in its data directory.
	consulChecksFile = "consul-defaults"
	// consulChecksVersion is that record on a server: the value of Identity.Defaults in its first store.
	consulChecksVersion = 1
)

// hasStrictChecks returns the value of File.StrictChecks. A directory that cannot be read has the strict checks, and so has a
// client node without a directory, whose configuration Consul would refuse.
func hasStrictChecks(f *engineconfig.File) bool {
	if isClient(f) {
		recorded, _ := findFile(f.DataDir, consulChecksFile)
		used, _ := hasRunAsClient(f.DataDir)
		return f.DataDir == "" || !recorded && used
	}
	first := firstStore(f)
	if first.ID != "" { // a host agent has created it
		return false
	}
	id, err := store.Read(first.Path)
	if errors.Is(err, store.ErrNoIdentity) || errors.Is(err, store.ErrForeign) { // the start creates a store, or refuses the directory
		return false
	}
	return err != nil || id.Defaults < consulChecksVersion
}
