// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// nodeStatus is a node's own report, or the reason why it is missing.
type nodeStatus struct {
	Name    string `json:"name"`
	Address string `json:"address"` // of the HTTP API
	// Error explains why the node's status is unavailable.
	Error string `json:"error,omitempty"`
	*api.NodeStores

	cluster string // cluster ID of the node, or of the node that listed it
	err     error  // the error behind Error, if this machine has asked the node
}

// notReached returns an error with the cause for each node, unless one of them has responded.
func notReached(nodes []nodeStatus) error {
	var causes []error
	for _, n := range nodes {
		switch {
		case n.NodeStores != nil:
			return nil
		case errors.Is(n.err, api.ErrNotReached):
			causes = append(causes, n.err)
		default:
			causes = append(causes, fmt.Errorf("%w: %w", api.ErrNotReached, n.err))
		}
	}
	return errors.Join(causes...)
}

// callNode runs a request at one address.
func callNode[T any](address string, cfg api.Config, request func(*api.Client) (T, error)) (response T, err error) {
	cfg.Addresses = []string{address}
	c, err := api.New(cfg)
	if err != nil {
		return response, err
	}
	defer c.Close()
	return request(c)
}

// sortNodes sorts by name, and keeps one entry per node.
func sortNodes(nodes []nodeStatus) []nodeStatus {
	slices.SortFunc(nodes, func(a, b nodeStatus) int { // among duplicates of a node, a successful response sorts first
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.cluster, b.cluster), cmp.Compare(a.Error, b.Error), cmp.Compare(a.Address, b.Address))
	})
	return slices.CompactFunc(nodes, func(a, b nodeStatus) bool { return a.Name != "" && a.Name == b.Name && a.cluster == b.cluster })
}

func denied(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && e.Status == http.StatusForbidden
}

// withHost replaces the host of address, keeping its scheme and port.
func withHost(address, host string) string {
	scheme, hostPort := "", address
	if u, err := url.Parse(address); err == nil && u.Host != "" {
		scheme, hostPort = u.Scheme+"://", u.Host
	}
	_, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return scheme + host
	}
	return scheme + net.JoinHostPort(host, port)
}

func sameAddress(a, b string) bool {
	cut := func(s string) string { return strings.TrimPrefix(strings.TrimSuffix(s, "/"), "http://") }
	return cut(a) == cut(b)
}
