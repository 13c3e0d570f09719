// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/checked"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// ServersFile lists the discovered servers, next to the identity of a node's first store. It is replaced atomically:
// {"version": 1, "servers": [{"Name": "a", "Address": "10.0.0.1:8300", "Voter": true}]}.
const ServersFile = "servers.json"

// KnownServers is the content of ServersFile.
type KnownServers struct {
	Version int               `json:"version"` // set by SaveServers
	Servers []contract.Server `json:"servers"`
	// Joins means that the server is not a founder of the cluster, and never bootstraps a log.
	Joins bool `json:"joins,omitempty"`
}

// SaveServers writes the ServersFile of a store.
func SaveServers(store string, k KnownServers) error {
	k.Version = 1
	b, err := checked.Marshal(k)
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(vfs.OS{}, filepath.Join(store, ServersFile), append(b, '\n'))
}

// SavedServers reads the ServersFile of a store. It returns no servers if the file does not exist.
func SavedServers(store string) (k KnownServers, err error) {
	b, err := os.ReadFile(filepath.Join(store, ServersFile))
	if errors.Is(err, fs.ErrNotExist) {
		return k, nil
	}
	if err == nil {
		err = checked.Unmarshal(b, &k)
	}
	if err == nil && k.Version != 1 {
		err = fmt.Errorf("unsupported version %d: this binary supports version 1", k.Version)
	}
	if err != nil {
		return k, fmt.Errorf("%s: %w: list all servers in the configuration, or remove the file to discover them again", filepath.Join(store, ServersFile), err)
	}
	return k, nil
}
