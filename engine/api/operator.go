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
)

// StatusLeader is the server RPC address of the partition's leader, empty
// where the node knows of none.
func (c *Client) StatusLeader(ctx context.Context, partition string) (string, error) {
	var leader string
	err := c.getJSON(ctx, "/v1/status/leader", partitionQuery(partition), &leader)
	return leader, err
}

// StatusPeers are the server RPC addresses of the partition's servers.
func (c *Client) StatusPeers(ctx context.Context, partition string) ([]string, error) {
	var peers []string
	err := c.getJSON(ctx, "/v1/status/peers", partitionQuery(partition), &peers)
	return peers, err
}

// RaftConfiguration is the partition's raft configuration as the node that
// answers knows it, with or without a leader.
func (c *Client) RaftConfiguration(ctx context.Context, partition string) (RaftConfiguration, error) {
	q := partitionQuery(partition)
	q.Set("stale", "")
	q.Set("server-ids", "")
	var conf RaftConfiguration
	err := c.getJSON(ctx, "/v1/operator/raft/configuration", q, &conf)
	return conf, err
}

// RemoveServer removes the server of an ID, which RaftConfiguration has, from a partition. It fails with status 409 if the
// others could not do without the server. An unknown ID is not an error. Servers before 0.2.0 accept it only if they lead.
func (c *Client) RemoveServer(ctx context.Context, partition, id string) error {
	q := partitionQuery(partition)
	q.Set("id", id)
	_, err := c.send(ctx, http.MethodDelete, "/v1/operator/raft/peer", nil, q)
	if refused, ok := errors.AsType[*Error](err); ok && strings.Contains(refused.Body, "was not found in the Raft configuration") { // Consul's text
		return nil
	}
	return err
}

// TransferLeader has the server of an ID lead a partition; id may be empty, for the one that has most of the
// log. As with RemoveServer, the leader has to be asked.
func (c *Client) TransferLeader(ctx context.Context, partition, id string) error {
	q := partitionQuery(partition)
	if id != "" {
		q.Set("id", id)
	}
	_, _, _, err := c.call(ctx, request{method: http.MethodPost, path: "/v1/operator/raft/transfer-leader", query: q})
	return err
}

// Level tells which formats a partition may write, and which its servers know.
func (c *Client) Level(ctx context.Context, partition string) (Level, error) {
	var l Level
	err := c.getJSON(ctx, "/v1/operator/level", partitionQuery(partition), &l)
	return l, err
}

// RaiseLevel lets a partition write the newest formats that all its servers know. No program that lacks them opens
// its data from there on.
func (c *Client) RaiseLevel(ctx context.Context, partition string) error {
	_, err := c.send(ctx, http.MethodPut, "/v1/operator/level", nil, partitionQuery(partition))
	return err
}

// Settings are the cluster settings as the node that answers applied them.
func (c *Client) Settings(ctx context.Context) (Settings, error) {
	var s Settings
	err := c.getJSON(ctx, "/v1/operator/settings", nil, &s)
	return s, err
}

// SetSettings changes cluster settings, all of them or none. A nil value
// takes a setting back to its default.
func (c *Client) SetSettings(ctx context.Context, settings map[string]*string) error {
	body, err := json.Marshal(SettingsChange{Settings: settings})
	if err != nil {
		return fmt.Errorf("api: settings: %w", err)
	}
	_, err = c.send(ctx, http.MethodPut, "/v1/operator/settings", body, nil)
	return err
}

// Stores is what the first node that answers knows of itself. To ask a
// certain node, make a client with its address alone.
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

// Stats are numbers of the first node that answers, for people, as Consul groups and names them.
func (c *Client) Stats(ctx context.Context) (map[string]map[string]string, error) {
	var self struct{ Stats map[string]map[string]string }
	err := c.getJSON(ctx, "/v1/agent/self", nil, &self)
	return self.Stats, err
}

// Here is the name of the first node that answers, and that of its datacenter.
func (c *Client) Here(ctx context.Context) (node, datacenter string, err error) {
	var self struct {
		Config struct{ NodeName, Datacenter string }
	}
	err = c.getJSON(ctx, "/v1/agent/self", nil, &self)
	return self.Config.NodeName, self.Config.Datacenter, err
}

// Reload has the first node that answers read its configuration again. The error has what could not be taken over.
func (c *Client) Reload(ctx context.Context) error {
	_, _, _, err := c.call(ctx, request{method: http.MethodPut, path: "/v1/agent/reload", again: true})
	return err
}

func partitionQuery(partition string) url.Values {
	q := url.Values{}
	if partition != "" {
		q.Set("partition", partition)
	}
	return q
}
