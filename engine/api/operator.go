// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// StatusLeader returns the server RPC address of the partition's leader, or "" if the node knows no leader.
func (c *Client) StatusLeader(ctx context.Context, partition string) (string, error) {
	var leader string
	err := c.getJSON(ctx, "/v1/status/leader", partitionQuery(partition), &leader)
	return leader, err
}

// StatusPeers returns the server RPC addresses of the partition's servers.
func (c *Client) StatusPeers(ctx context.Context, partition string) ([]string, error) {
	var peers []string
	err := c.getJSON(ctx, "/v1/status/peers", partitionQuery(partition), &peers)
	return peers, err
}

// RaftConfiguration returns the partition's raft configuration as known to the responding node. It does not require a
// leader.
func (c *Client) RaftConfiguration(ctx context.Context, partition string) (RaftConfiguration, error) {
	q := partitionQuery(partition)
	q.Set("stale", "")
	q.Set("server-ids", "")
	var conf RaftConfiguration
	err := c.getJSON(ctx, "/v1/operator/raft/configuration", q, &conf)
	return conf, err
}

// RemoveServer removes a server from a partition, by the ID that RaftConfiguration reports. It fails with status 409 if
// the remaining servers could not form a quorum. An unknown ID is not an error.
func (c *Client) RemoveServer(ctx context.Context, partition, id string) error {
	q := partitionQuery(partition)
	q.Set("id", id)
	_, err := c.send(ctx, http.MethodDelete, "/v1/operator/raft/peer", nil, q)
	if refused, ok := errors.AsType[*Error](err); ok && strings.Contains(refused.Body, "was not found in the Raft configuration") { // Consul's text
		return nil
	}
	return err
}

// TransferLeader transfers the leadership of a partition to the server with the given ID, or to the healthiest
// server if id is empty.
func (c *Client) TransferLeader(ctx context.Context, partition, id string) error {
	q := partitionQuery(partition)
	if id != "" {
		q.Set("id", id)
	}
	_, _, _, err := c.call(ctx, request{method: http.MethodPost, path: "/v1/operator/raft/transfer-leader", query: q})
	return err
}

// Level reports which formats a partition may write and which formats its servers support.
func (c *Client) Level(ctx context.Context, partition string) (Level, error) {
	var l Level
	err := c.getJSON(ctx, "/v1/operator/level", partitionQuery(partition), &l)
	return l, err
}

// requireFloor returns an error unless the servers are known to support formatlevel.Floor. It precedes a destructive request with
// a parameter that limits it, which Consul and unsupported releases would ignore. It requires operator read permission.
func (c *Client) requireFloor(ctx context.Context, partition string) error {
	l, err := c.Level(ctx, partition)
	if err == nil && max(l.Level, l.Known) < formatlevel.Floor {
		return fmt.Errorf("not all servers are known to support format level %d: start those that are down, and upgrade the older ones", formatlevel.Floor)
	}
	return err
}

// RaiseLevel allows a partition to write the newest formats that all its servers support. Afterwards, versions without
// those formats cannot open its data.
func (c *Client) RaiseLevel(ctx context.Context, partition string) error {
	_, err := c.send(ctx, http.MethodPut, "/v1/operator/level", nil, partitionQuery(partition))
	return err
}

// Settings returns the cluster settings that the responding node has applied.
func (c *Client) Settings(ctx context.Context) (Settings, error) {
	var s Settings
	err := c.getJSON(ctx, "/v1/operator/settings", nil, &s)
	return s, err
}

// SetSettings changes cluster settings atomically. A nil value resets a setting to its default.
func (c *Client) SetSettings(ctx context.Context, settings map[string]*string) error {
	body, err := json.Marshal(SettingsChange{Settings: settings})
	if err != nil {
		return fmt.Errorf("api: settings: %w", err)
	}
	_, err = c.send(ctx, http.MethodPut, "/v1/operator/settings", body, nil)
	return err
}

// Stores returns the responding node's own status. To query a specific node, use a client that has only that node's
// address.
func (c *Client) Stores(ctx context.Context) (NodeStores, error) {
	var s NodeStores
	err := c.getJSON(ctx, "/_status/stores", nil, &s)
	return s, err
}

// ClusterServers returns the name, address and vote of each server, from /_status/cluster. Unlike RaftConfiguration, it
// needs no permission.
func (c *Client) ClusterServers(ctx context.Context) ([]RaftServer, error) {
	var status struct {
		Servers []struct {
			Name, Address string
			Voter         bool
		}
	}
	err := c.getJSON(ctx, "/_status/cluster", nil, &status)
	var all []RaftServer
	for _, s := range status.Servers {
		all = append(all, RaftServer{Node: s.Name, Address: s.Address, Voter: s.Voter})
	}
	return all, err
}

// Stats returns human-readable statistics of the responding node, grouped and named as in Consul.
func (c *Client) Stats(ctx context.Context) (map[string]map[string]string, error) {
	var self struct{ Stats map[string]map[string]string }
	err := c.getJSON(ctx, "/v1/agent/self", nil, &self)
	return self.Stats, err
}

// Here returns the name and datacenter of the responding node.
func (c *Client) Here(ctx context.Context) (node, datacenter string, err error) {
	var self struct {
		Config struct{ NodeName, Datacenter string }
	}
	err = c.getJSON(ctx, "/v1/agent/self", nil, &self)
	return self.Config.NodeName, self.Config.Datacenter, err
}

// Reload makes the responding node reload its configuration. The error lists the changes that could not be applied.
func (c *Client) Reload(ctx context.Context) error {
	_, err := c.ReloadAndReport(ctx)
	return err
}

// ReloadAndReport is Reload, and also returns the changed keys that take effect only after a restart.
func (c *Client) ReloadAndReport(ctx context.Context) (needRestart []string, err error) {
	_, header, _, err := c.call(ctx, request{method: http.MethodPut, path: "/v1/agent/reload", idempotent: true})
	for _, escaped := range header.Values(RestartRequiredHeader) {
		if key, err := url.PathUnescape(escaped); err == nil {
			needRestart = append(needRestart, key)
		}
	}
	return needRestart, err
}

// RestartRequiredHeader appears in the response to a reload once for each changed key that needs a restart. Its value is the key,
// percent-encoded.
const RestartRequiredHeader = "Holdfast-Restart-Required"

// A RestartRequiredError is how a node's reload function reports that it has succeeded, except for keys that need a restart.
// The route then responds with status 200 and RestartRequiredHeader.
type RestartRequiredError struct{ Keys []string }

// Error lists the keys.
func (e *RestartRequiredError) Error() string {
	return "these changes take effect only after a restart: " + strings.Join(e.Keys, ", ")
}

func partitionQuery(partition string) url.Values {
	q := url.Values{}
	if partition != "" {
		q.Set("partition", partition)
	}
	return q
}

// Keyring reports, for each gossip key in base64, how many nodes have it and how many encrypt with it.
type Keyring struct {
	Keys, PrimaryKeys map[string]int
	NumNodes          int
}

const keyringPath = "/v1/operator/keyring"

// Keyring lists the gossip keys of all live nodes.
func (c *Client) Keyring(ctx context.Context) (Keyring, error) {
	var pools []Keyring
	if err := c.getJSON(ctx, keyringPath, url.Values{"local-only": {"true"}}, &pools); err != nil {
		return Keyring{}, err
	}
	if len(pools) == 0 {
		return Keyring{}, errors.New("api: the response has no keyring")
	}
	return pools[0], nil
}

// InstallKey adds a gossip key to all live nodes.
func (c *Client) InstallKey(ctx context.Context, key string) error {
	return c.changeKeyring(ctx, http.MethodPost, key)
}

// UseKey makes all live nodes encrypt with an installed key.
func (c *Client) UseKey(ctx context.Context, key string) error {
	return c.changeKeyring(ctx, http.MethodPut, key)
}

// RemoveKey removes a key, other than the primary one, from all live nodes.
func (c *Client) RemoveKey(ctx context.Context, key string) error {
	return c.changeKeyring(ctx, http.MethodDelete, key)
}

func (c *Client) changeKeyring(ctx context.Context, method, key string) error {
	body, err := json.Marshal(struct{ Key string }{key})
	if err == nil {
		_, _, _, err = c.call(ctx, request{method: method, path: keyringPath, body: body, idempotent: true})
	}
	return err
}
