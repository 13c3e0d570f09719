// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/serf/coordinate"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// knownCoordinates returns the network coordinates that this node knows.
func (h *handler) knownCoordinates() proximity.Map {
	if pool := h.pool(); pool != nil {
		return pool.Coordinates()
	}
	return nil
}

// nearest calls sort to order results by distance if the request has ?near.
func (h *handler) nearest(r *http.Request, p *params, c acl.View, sort func(from string, where proximity.Map)) {
	if p.near != "" {
		sort(prepared.From(c, p.near, h.originNode(r), h.clientAddress(r)), h.knownCoordinates())
	}
}

// clientAddress returns the catalog address of the machine that sent a request. A client on this node's machine
// connects over loopback, so it gets the node's own address.
func (h *handler) clientAddress(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // on error, host is empty and matches no node
	if ip := net.ParseIP(host); originOf(r.Context()) == nil && ip != nil && !ip.IsLoopback() {
		return host
	}
	if pool := h.pool(); pool != nil {
		for _, m := range pool.Members() {
			if m.Name == h.originNode(r) {
				host, _ := contract.SplitAddress(m.Address)
				return host
			}
		}
	}
	return host
}

func coordinateOf(node string, c *coordinate.Coordinate) api.NodeCoordinate {
	return api.NodeCoordinate{Node: node, Coord: api.Coordinate{Vec: c.Vec, Error: c.Error, Adjustment: c.Adjustment, Height: c.Height}}
}

// unchanging is a Waiter for data without an index. A blocking query on it waits for its full duration.
type unchanging struct{}

// Changed implements Waiter.
func (unchanging) Changed(ctx context.Context, _ string, _ kv.Query, after uint64) (uint64, error) {
	<-ctx.Done()
	return after, ctx.Err()
}

// coordinates returns the coordinates of all nodes, sorted by name.
func (h *handler) coordinates(w http.ResponseWriter, r *http.Request, p *params) ([]api.NodeCoordinate, error) {
	if h.pool() == nil {
		return nil, errNoGossip
	}
	wait, err := h.newBlockingQueryOn(w, p, unchanging{}, kv.Query{})
	if err == nil && !wait.ready(1) {
		err = wait.wait(r.Context())
	}
	if err != nil {
		return nil, err
	}
	id, err := h.identity(r.Context())
	if err != nil {
		return nil, err
	}
	where := h.knownCoordinates()
	all := []api.NodeCoordinate{}
	for _, node := range slices.Sorted(maps.Keys(where)) {
		all = append(all, coordinateOf(node, where[node]))
	}
	all = filterReadable(r.Context(), all, func(c *api.NodeCoordinate) bool { return id.May(acl.Node, c.Node, acl.Read) })
	writeMeta(w.Header(), 1, Meta{KnownLeader: true}, Stale)
	return all, nil
}

func (h *handler) coordinateNodes(w http.ResponseWriter, r *http.Request, p *params) error {
	all, err := h.coordinates(w, r, p)
	if err != nil {
		return err
	}
	return writeFiltered(w, p, all)
}

func (h *handler) coordinateNode(w http.ResponseWriter, r *http.Request, p *params) error {
	all, err := h.coordinates(w, r, p)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(c api.NodeCoordinate) bool { return !strings.EqualFold(c.Node, p.rest) })
	if len(all) == 0 {
		return &statusError{http.StatusNotFound, ""}
	}
	return writeJSON(w, all, p.pretty)
}

// coordinateUpdate sets the coordinate of a node of the catalog that does not gossip.
func (h *handler) coordinateUpdate(w http.ResponseWriter, r *http.Request, p *params) error {
	var req struct {
		Node  string
		Coord *coordinate.Coordinate

		Datacenter, Segment string
		inScope
		writeRequest
	}
	if err := readJSON(w, r, &req); err != nil {
		return err
	}
	if err := p.selectPartition(req.Partition); err != nil {
		return err
	}
	switch {
	case !h.isHere(req.Datacenter):
		return errNoDatacenter
	case req.Segment != "":
		return unsupported("network segments", "omit Segment")
	}
	if err := h.check(r.Context(), acl.Node, req.Node, acl.Write); err != nil {
		return err
	}
	pool := h.pool()
	if pool == nil {
		return errNoGossip
	}
	c, _, err := h.data.Catalog(r.Context(), p.partition, Default)
	if err != nil {
		return err
	}
	node, ok := c.All.Node(req.Node)
	switch {
	case !ok || !strings.EqualFold(node.Node, req.Node): // the permission was checked for a name, not an ID
		return &statusError{http.StatusNotFound, fmt.Sprintf("Unknown node %q: register it in the catalog first", req.Node)}
	case slices.ContainsFunc(pool.Members(), func(m gossip.Member) bool { return m.Name == node.Node }):
		return &statusError{http.StatusConflict, fmt.Sprintf("node %q is a member, so its coordinate is measured", node.Node)}
	}
	if err = pool.SetCoordinate(node.Node, req.Coord); errors.Is(err, gossip.ErrBadCoordinate) {
		return badRequest("%v", err)
	}
	return err
}

// coordinateDatacenters places all servers of a datacenter at one point, because only the distance from this node to
// each datacenter is measured. The distance between two remote datacenters is the sum of their distances from here.
func (h *handler) coordinateDatacenters(w http.ResponseWriter, r *http.Request, p *params) error {
	here, err := h.members(w, r, p)
	if err != nil {
		return err
	}
	var members []agentMember
	for i := range here.Servers {
		members = append(members, h.memberOf(&here.Servers[i]))
	}
	far := h.others.Distances(r.Context())
	all := []api.DatacenterCoordinates{{Datacenter: h.datacenter, AreaID: "wan", Coordinates: []api.NodeCoordinate{}}}
	for _, name := range slices.Sorted(maps.Keys(far)) {
		if far[name] != prepared.Unknown {
			all = append(all, api.DatacenterCoordinates{Datacenter: name, AreaID: "wan", Coordinates: []api.NodeCoordinate{}})
		}
	}
	for _, m := range h.allServers(r.Context(), members) {
		for i := range all {
			if strings.HasSuffix(m.Name, "."+all[i].Datacenter) {
				at := coordinate.NewCoordinate(coordinate.DefaultConfig())
				at.Height = far[all[i].Datacenter].Seconds()
				all[i].Coordinates = append(all[i].Coordinates, coordinateOf(m.Name, at))
			}
		}
	}
	return writeJSON(w, all, p.pretty)
}
