// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agenthttp

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/serf/coordinate"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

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

// awaitCoordinates obeys the parameters of a read of coordinates, and returns the caller.
func (e *Endpoints) awaitCoordinates(w http.ResponseWriter, r *http.Request, p *request.Params) (*acl.Identity, error) {
	if e.node.Pool() == nil {
		return nil, e.node.NoPool()
	}
	wait, err := e.reader.Unreplicated(w, p, unchanging{})
	if err == nil && !wait.Ready(1) {
		err = wait.Wait(r.Context())
	}
	if err != nil {
		return nil, err
	}
	id, err := e.guard.Identity(r.Context())
	if err != nil {
		return nil, err
	}
	request.WriteMeta(w.Header(), 1, contract.Meta{KnownLeader: true}, contract.Stale)
	return id, nil
}

// coordinates returns the coordinates of the nodes that id may read, sorted by name.
func (e *Endpoints) coordinates(ctx context.Context, spend func(int) error, id *acl.Identity) ([]api.NodeCoordinate, error) {
	if err := spend(len(e.node.Pool().Members()) * lists.RowCost); err != nil {
		return nil, err
	}
	where := e.node.Coordinates()
	all := []api.NodeCoordinate{}
	for _, node := range slices.Sorted(maps.Keys(where)) {
		all = append(all, coordinateOf(node, where[node]))
	}
	return authz.FilterReadable(ctx, all, func(c *api.NodeCoordinate) bool { return id.May(aclrules.Node, c.Node, aclrules.Read) }), nil
}

func (e *Endpoints) CoordinateNodes(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	id, err := e.awaitCoordinates(w, r, p)
	if err != nil {
		return err
	}
	return request.WriteList(w, r, p, func(l *request.List[api.NodeCoordinate]) error {
		all, err := e.coordinates(r.Context(), l.Visit, id)
		if err != nil {
			return err
		}
		return l.AddAll(all)
	})
}

func (e *Endpoints) CoordinateNode(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	id, err := e.awaitCoordinates(w, r, p)
	if err != nil {
		return err
	}
	return request.WriteValue(w, r, p, func(work *cpugate.Work) (any, error) {
		all, err := e.coordinates(r.Context(), work.Spend, id)
		all = slices.DeleteFunc(all, func(c api.NodeCoordinate) bool { return !strings.EqualFold(c.Node, p.Rest) })
		if err == nil && len(all) == 0 {
			err = request.Error(http.StatusNotFound, "")
		}
		return all, err
	})
}

// CoordinateUpdate sets the coordinate of a node of the catalog that does not gossip.
func (e *Endpoints) CoordinateUpdate(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	var req struct {
		Node  string
		Coord *coordinate.Coordinate

		Datacenter, Segment string
		request.Scope
		request.IgnoredTokens
	}
	if err := request.ReadJSON(w, r, &req); err != nil {
		return err
	}
	if err := p.SelectPartition(req.Partition); err != nil {
		return err
	}
	switch {
	case !e.node.IsHere(req.Datacenter):
		return request.ErrNoDatacenter
	case req.Segment != "":
		return request.Unsupported("network segments", "omit Segment")
	}
	if err := e.guard.Check(r.Context(), aclrules.Node, req.Node, aclrules.Write); err != nil {
		return err
	}
	pool := e.node.Pool()
	if pool == nil {
		return e.node.NoPool()
	}
	c, _, err := e.guard.Catalog(r.Context(), p.Partition, contract.Default)
	if err != nil {
		return err
	}
	node, ok := c.All.Node(req.Node)
	switch {
	case !ok || !strings.EqualFold(node.Node, req.Node): // the permission was checked for a name, not an ID
		return request.Error(http.StatusNotFound, fmt.Sprintf("Unknown node %q: register it in the catalog first", req.Node))
	case slices.ContainsFunc(pool.Members(), func(m gossip.Member) bool { return m.Name == node.Node }):
		return request.Error(http.StatusConflict, fmt.Sprintf("node %q is a member, so its coordinate is measured", node.Node))
	}
	if err = pool.SetCoordinate(node.Node, req.Coord); errors.Is(err, gossip.ErrBadCoordinate) {
		return request.BadRequest("%v", err)
	}
	return err
}

// CoordinateDatacenters places all servers of a datacenter at one point, because only the distance from this node to
// each datacenter is measured. The distance between two remote datacenters is the sum of their distances from here.
func (e *Endpoints) CoordinateDatacenters(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	here, err := e.reader.Members(w, r, p)
	if err != nil {
		return err
	}
	var members []agentMember
	for i := range here.Servers {
		members = append(members, e.memberOf(&here.Servers[i]))
	}
	far := e.cfg.Others.Distances(r.Context())
	all := []api.DatacenterCoordinates{{Datacenter: e.node.Datacenter, AreaID: "wan", Coordinates: []api.NodeCoordinate{}}}
	for _, name := range slices.Sorted(maps.Keys(far)) {
		if far[name] != prepared.Unknown {
			all = append(all, api.DatacenterCoordinates{Datacenter: name, AreaID: "wan", Coordinates: []api.NodeCoordinate{}})
		}
	}
	for _, m := range e.allServers(r.Context(), members) {
		for i := range all {
			if name, ok := strings.CutSuffix(m.Name, "."+all[i].Datacenter); ok {
				at := coordinate.NewCoordinate(coordinate.DefaultConfig())
				at.Height = far[all[i].Datacenter].Seconds()
				all[i].Coordinates = append(all[i].Coordinates, coordinateOf(name, at))
			}
		}
	}
	return request.WriteJSON(w, all, p.Pretty)
}
