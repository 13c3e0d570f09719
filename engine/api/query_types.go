// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

// PreparedQuery is a stored service lookup that clients execute by name or ID.
type PreparedQuery struct {
	ID       string        `json:",omitempty"` // assigned by the cluster
	Name     string        // optional for a query with a session or a template
	Session  string        // if set, the query is deleted with this session
	Token    string        // used to execute the query; the caller's token if empty
	Template QueryTemplate // lets the query match many names
	Service  ServiceQuery
	DNS      QueryDNS

	CreateIndex uint64 `json:",omitempty"`
	ModifyIndex uint64 `json:",omitempty"`
}

// QueryTemplate makes a query match every name that starts with the query's name. If several templates match, the
// longest name wins. Strings in the ServiceQuery may contain ${name.full}, ${name.prefix}, ${name.suffix} and, with a
// Regexp, ${match(N)}.
type QueryTemplate struct {
	Type            string // "name_prefix_match", or empty for no template
	Regexp          string // applied to the name; match(N) is group N, and 0 is the whole match
	RemoveEmptyTags bool   // omit tags that render as empty
}

// ServiceQuery selects instances of a service. An instance with a critical service or node check is always excluded.
type ServiceQuery struct {
	Service        string
	Near           string // sort by distance from this node; _agent is the receiving node, _ip the client's
	Failover       QueryFailover
	OnlyPassing    bool              // exclude instances in the warning state
	IgnoreCheckIDs []string          // checks to ignore
	Tags           []string          // required tags; !tag excludes a tag
	NodeMeta       map[string]string // required node metadata
	ServiceMeta    map[string]string // required service metadata
	Connect        bool              // must be false, because Holdfast has no service mesh
}

// QueryFailover specifies where to search if the local datacenter has no matching instance: either the NearestN closest
// datacenters followed by Datacenters in order, or only Targets.
type QueryFailover struct {
	NearestN    int
	Datacenters []string
	Targets     []QueryTarget
}

// QueryTarget is a datacenter to fail over to.
type QueryTarget struct {
	Peer       string `json:",omitempty"` // must be empty, because cluster peering is not supported
	Datacenter string
}

// QueryDNS configures how results are served over DNS.
type QueryDNS struct {
	TTL string // cache lifetime as a Go duration; no caching if empty
}

// QueryResult is the result of a prepared query. Nodes may be empty.
type QueryResult struct {
	Service    string
	Nodes      []ServiceEntry
	DNS        QueryDNS
	Datacenter string // the datacenter of the results
	Failovers  int    // number of other datacenters that were queried
}

// Coordinate is a node's network coordinate, in seconds. The estimated round-trip time between two nodes is the
// distance between their Vec plus the Height and Adjustment of both.
type Coordinate struct {
	Vec        []float64
	Error      float64 // uncertainty; starts at 1.5 and falls with measurements
	Adjustment float64
	Height     float64
}

// NodeCoordinate is the network coordinate of one node.
type NodeCoordinate struct {
	Node    string
	Segment string // always empty
	Coord   Coordinate
}

// DatacenterCoordinates holds the coordinates of a datacenter's servers, as known to the responding node.
type DatacenterCoordinates struct {
	Datacenter  string
	AreaID      string
	Coordinates []NodeCoordinate
}
