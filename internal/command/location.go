// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"cmp"
	"context"
	"flag"
	"slices"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/reach"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

const locationVariable = "HOLDFAST_LOCATION"

// Location holds the flag that names a cluster by its location, and the connections to it. These are opened on first use, and
// closed when the command returns. It is safe for concurrent use.
type Location struct {
	env     *Env
	flag    string
	refused bool // see Target.RunsOnNode

	mu      sync.Mutex // guards the remaining fields, and is held while connecting
	cluster *reach.Cluster
	routes  map[string]route // by the joined nodes that were asked for
}

// route is the outcome of reach.Cluster.API.
type route struct {
	cfg api.Config
	err error
}

// NewLocation returns a location whose flag is defined.
func NewLocation(env *Env, flags *flag.FlagSet) *Location {
	l := &Location{env: env, routes: map[string]route{}}
	flags.StringVar(&l.flag, "location", "", "`location` of a cluster, such as gce:PROJECT/NAME, to reach it as Terraform does.\n"+locationVariable)
	env.location = l
	return l
}

// given reports whether a location is specified. l may be nil.
func (l *Location) given() bool { return l != nil && l.text() != "" }

func (l *Location) text() string { return cmp.Or(l.flag, l.env.Getenv(locationVariable)) }

// Cluster returns the cluster at the location.
func (l *Location) Cluster(ctx context.Context) (*reach.Cluster, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.clusterLocked(ctx)
}

func (l *Location) clusterLocked(ctx context.Context) (*reach.Cluster, error) {
	if l.cluster != nil {
		return l.cluster, nil
	}
	if !l.given() {
		return nil, Usage("specify the cluster with -location or %s", locationVariable)
	}
	where, err := spec.ParseLocation(l.text())
	if err != nil {
		return nil, Usage("%w", err)
	}
	access, err := accessFromVariables(l.env.Getenv)
	if err != nil {
		return nil, err
	}
	l.cluster, err = reach.Open(ctx, where, access, l.env.Getenv)
	return l.cluster, err
}

// api returns how to reach the API of nodes, or of the servers if there are none.
func (l *Location) api(ctx context.Context, nodes []string, owner bool) (api.Config, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := strings.Join(nodes, ",")
	r, known := l.routes[key]
	if !known {
		var c *reach.Cluster
		if c, r.err = l.clusterLocked(ctx); r.err == nil {
			r.cfg, r.err = c.API(ctx, nodes, owner)
		}
		l.routes[key] = r
	}
	r.cfg.Addresses = slices.Clone(r.cfg.Addresses)
	return r.cfg, r.err
}

// close closes the connections. l may be nil.
func (l *Location) close() error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cluster == nil {
		return nil
	}
	return l.cluster.Close()
}

// check refuses a location that the command cannot use. l may be nil.
func (l *Location) check() error {
	if !l.given() || !l.refused {
		return nil
	}
	return Refuse("this command works on the machine of a node, and takes no location",
		"Run it there with `holdfast ssh NODE`. If this is that machine, unset "+locationVariable+".")
}

// NewNodeTarget is NewTarget for a command that acts on the node which it queries. With a location, that node must be named.
func NewNodeTarget(env *Env, flags *flag.FlagSet) *Target {
	t := NewTarget(env, flags)
	t.oneNode = true
	return t
}

// RunsOnNode makes a command refuse a location, because it also works on the files or the agent of this machine.
func (t *Target) RunsOnNode() { t.location.refused = true }

// Observer reports whether requests have only the permissions of an observer's key.
func (t *Target) Observer(ctx context.Context) bool {
	if !t.location.given() {
		return false
	}
	c, err := t.location.Cluster(ctx)
	return err == nil && c.Observer()
}

// locatedConfig is Config for a target with a location. The addresses select nodes of it.
func (t *Target) locatedConfig(ctx context.Context) (api.Config, error) {
	nodes := strings.FieldsFunc(t.AddrFlags.String(), func(r rune) bool { return r == ',' || r == ' ' })
	// An address or a certificate may be meant for another cluster, whose nodes can have the same internal addresses.
	switch getenv := t.Env.Getenv; {
	case t.location.flag == "" && len(nodes) == 0 && getenv("HOLDFAST_HTTP_ADDR") != "":
		return api.Config{}, Usage("both %s and HOLDFAST_HTTP_ADDR are set: unset one of them", locationVariable)
	case t.certs.ca != getenv("HOLDFAST_CACERT"), t.certs.cert != getenv("HOLDFAST_CLIENT_CERT"):
		return api.Config{}, Usage("a location needs no certificate: omit -ca-file and -client-cert, or use no location (-location, %s)", locationVariable)
	case t.oneNode && len(nodes) != 1:
		return api.Config{}, Usage("this command acts on one node: name it with -http-addr NODE")
	}
	header, err := t.consul.header(t.Env)
	if err != nil {
		return api.Config{}, err
	}
	cfg, err := t.location.api(ctx, nodes, header.Get("X-Consul-Token") == "")
	cfg.Header = header
	return cfg, err
}
