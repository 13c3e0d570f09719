// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nodename"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// A node's name comes from its directory unless one is configured. The host name and the position in retry_join only
// name a node that has never run.
//
// If retry_join listed all servers, releases up to 0.1.1 named them n1, n2 and so on, regardless of node_name. Now a server
// keeps its node_name unless its store, its certificate or its cluster already uses such a numbered name.

// errListed means that the cluster names a server after its position in retry_join.
var errListed = errors.New("the cluster names its servers by their addresses")

// chooseName returns the configuration with the name that the node runs under. With an error, it returns c.
func chooseName(c *engineconfig.Config) (*engineconfig.Config, error) {
	if c.Client != nil {
		return chooseClientName(c, machineID())
	}
	return chooseServerName(c), nil
}

// chooseServerName is chooseName for a server. A store refuses a wrong name, so an identity that cannot be read does no harm.
func chooseServerName(c *engineconfig.Config) *engineconfig.Config {
	id, err := readIdentity(c.Stores[0].Path)
	switch {
	case err == nil && id.Node == c.Node:
		return c
	case err == nil && c.Finds != nil && c.DefaultName:
		return c.WithName(id.Node)
	case err == nil && swapped(c, id.Node, id.ClusterID):
		return c.WithName(id.Node)
	case c.OwnName == "":
		return c
	}
	own := c.WithOwnName()
	if certifiedOnly(c, own) {
		return c
	}
	return own
}

// swapped reports whether a server of a numbered list has the address of another one. A list with other addresses may
// number the servers differently, so only the certificate can then confirm the stored name.
func swapped(c *engineconfig.Config, name, clusterID string) bool {
	if !c.Numbered() || !slices.ContainsFunc(c.Servers, func(s agentapi.Server) bool { return s.Name == name }) {
		return false
	}
	saved, _ := node.SavedServers(c.Stores[0].Path) // identify reports the error
	if !c.DefaultName && (c.OwnName != name || len(saved.Servers) > 0) {
		return false // the name is another one, or the servers have discovered each other
	}
	return c.DerivedID && c.Cluster.ID == clusterID || certifiedOnly(c.WithName(name), c)
}

// certifiedOnly reports whether the node's certificate is valid for c, and not for other.
func certifiedOnly(c, other *engineconfig.Config) bool {
	return checkCerts(other) != nil && checkCerts(c) == nil
}

func checkCerts(c *engineconfig.Config) error {
	_, err := openCerts(c, hclog.NewNullLogger())
	return err
}

// nameAtReload returns the configuration next under the name of the running node. listed is the configuration with which
// that started, before chooseName.
func nameAtReload(next *engineconfig.Config, name string, listed *engineconfig.Config) *engineconfig.Config {
	switch {
	case next.OwnName == name:
		return next.WithOwnName()
	case next.DefaultName && next.Node == listed.Node && next.Node != name:
		return next.WithName(name)
	}
	return next
}

// nameFile, in the data directory of a client node, has the name that the node took from its host. It is replaced
// atomically: {"version": 1, "node": "web-1", "machine": "9f86d081884c7d65"}. An invalid file is treated as missing.
const nameFile = "node-name.json"

const nameVersion = 1

var nameState = statefile.File[savedName]{
	Name: nameFile, Encoding: statefile.Line, CreatesDir: true,
	Version: nameVersion, VersionOf: func(v *savedName) *int { return &v.Version },
}

// A savedName is the content of nameFile.
type savedName struct {
	Version int    `json:"version"`
	Node    string `json:"node"`
	// Machine is the result of machineID. A machine image may contain a data directory, and each machine that is created
	// from it must take its own name.
	Machine string `json:"machine"`
}

// machineID returns a hash of /etc/machine-id, which stays the same when a container is recreated.
func machineID() string {
	id, _ := os.ReadFile("/etc/machine-id") // containers and other systems may have none
	sum := sha256.Sum256(append([]byte("holdfast:"), id...))
	return hex.EncodeToString(sum[:8])
}

// readName returns an error only for a failed read.
func readName(dir string) (savedName, error) {
	saved, _, err := nameState.Load(dir)
	if err != nil && !statefile.IsUnusable(err) {
		return savedName{}, fmt.Errorf("reading the name of this node: %w: set node_name, or delete the file to use the host name", err)
	}
	if nodename.Check(saved.Node) != nil {
		return savedName{}, nil //nolint:nilerr // an invalid name counts as none
	}
	return saved, nil
}

// chooseClientName is chooseName for a client node.
func chooseClientName(c *engineconfig.Config, machine string) (*engineconfig.Config, error) {
	if !c.DefaultName || c.Client.Dir == "" {
		return c, nil
	}
	saved, err := readName(c.Client.Dir)
	if err != nil || saved.Machine != machine || saved.Node == c.Node {
		return c, err
	}
	kept := c.WithName(saved.Node)
	if certifiedOnly(c, kept) {
		return c, nil
	}
	return kept, nil
}

// recordName writes nameFile for a client node that has started under a default name.
func recordName(c *engineconfig.Config, log hclog.Logger) {
	if c.Client == nil || !c.DefaultName || c.Client.Dir == "" {
		return
	}
	dir, name := c.Client.Dir, c.Node
	go func() { // not awaited, because it may block on a stalled disk
		if err := writeName(dir, savedName{Version: nameVersion, Node: name, Machine: machineID()}); err != nil {
			log.Warn("could not save the node's name: it changes with the host name", "error", err)
		}
	}()
}

func writeName(dir string, name savedName) error {
	if saved, err := readName(dir); err != nil || saved == name {
		return err
	}
	return nameState.Save(dir, name)
}
