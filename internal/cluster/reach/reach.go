// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package reach connects the command line to the cluster at a location. It uses the platforms, credentials and owner tokens of
// the provider, but waits for less, because a person often runs it while a machine is down. It changes nothing.
package reach

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/credentials"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/locate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/local"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Cluster is the machines at a location. It is safe for concurrent use.
type Cluster struct {
	location spec.Location
	members  map[string]member
	// platform reaches the members that have no error. logins is the same, unless the cluster is local. Both are nil if every
	// member has an error.
	platform platform.Platform
	logins   *ssh.Platform
	observer bool
}

// member is what the location shows of a node.
type member struct {
	address string
	client  bool  // false if that is not known
	err     error // why its machine cannot be reached
}

// Open finds the machines at a location, and connects to none yet. getenv provides the variables with Google's credentials.
func Open(ctx context.Context, l spec.Location, access ssh.Access, getenv func(string) string) (*Cluster, error) {
	c := &Cluster{location: l, members: map[string]member{}, observer: access.ReadOnly && l.Remote()}
	logins := Logins(l.Machines)
	var err error
	switch {
	case l.Project != "":
		logins, err = c.findInstances(ctx, access, getenv)
	case l.Remote():
		for name, m := range l.Machines {
			c.members[name] = member{address: m.Cluster()}
		}
	default:
		err = c.findLocal(ctx)
	}
	switch {
	case err != nil:
		return nil, err
	case len(c.members) == 0:
		return nil, &problem.Cause{What: "the cluster does not exist", Why: l.String() + " has no machines", Next: "Specify the attribute location of a holdfast_cluster."}
	case len(logins) == 0:
		return c, nil
	}
	if c.logins, err = ssh.New(ssh.Config{Nodes: logins, Access: access}); err != nil {
		return nil, err
	}
	c.platform = c.logins
	return c, nil
}

// Logins returns how to log in to the machines of a location.
func Logins(machines map[string]spec.Machine) map[string]ssh.Node {
	nodes := map[string]ssh.Node{}
	for name, m := range machines {
		nodes[name] = ssh.Node{User: m.User, Address: m.Address, Port: m.Port, HostKeys: m.HostKeys, ClusterAddress: m.ClusterAddress, ForeignID: m.InstanceID}
	}
	return nodes
}

func (c *Cluster) findInstances(ctx context.Context, access ssh.Access, getenv func(string) string) (map[string]ssh.Node, error) {
	api, problems := credentials.Settings{}.Read(getenv)
	if len(problems) > 0 {
		return nil, problems[0]
	}
	machines, err := locate.Machines(ctx, model.Place{Project: c.location.Project, Cluster: c.location.Cluster, API: api, Access: access})
	logins := map[string]ssh.Node{}
	for name, m := range machines {
		c.members[name] = member{address: m.Login.ClusterAddress, client: m.Client, err: m.Err}
		if m.Err == nil {
			logins[name] = m.Login
		}
	}
	return logins, err
}

func (c *Cluster) findLocal(ctx context.Context) error {
	p, err := local.New(local.Config{Directory: c.location.Directory})
	if err != nil {
		return err
	}
	c.platform = p
	machines, err := c.platform.Observe(ctx)
	for name, m := range machines {
		c.members[name] = member{address: m.Address, client: len(m.Stores) == 0}
	}
	return err
}

// Close closes all connections, and waits for their tunnels to exit.
func (c *Cluster) Close() error {
	if c.logins == nil {
		return nil
	}
	return c.logins.Close()
}

// Observer reports whether the logins are those of an observer.
func (c *Cluster) Observer() bool { return c.observer }

// find returns the node that has a name or an IP address. A scheme and a port are ignored.
func (c *Cluster) find(text string) (string, error) {
	host := text
	if _, rest, ok := strings.Cut(host, "://"); ok {
		host = strings.TrimSuffix(rest, "/")
	}
	if bare, _, err := net.SplitHostPort(host); err == nil {
		host = bare
	}
	names := slices.Sorted(maps.Keys(c.members))
	for _, name := range names {
		if host == name || host == c.members[name].address {
			return name, nil
		}
	}
	const listed = 10
	if len(names) > listed {
		names = append(names[:listed], "…")
	}
	return "", &problem.Cause{What: fmt.Sprintf("%q is not a node of the location", text), Why: "its nodes are " + strings.Join(names, ", "),
		Next: "Specify the name of one. To connect to an address directly, use no location."}
}

// LogIn connects to the machine of a node, and returns a function that opens a session on it.
func (c *Cluster) LogIn(ctx context.Context, node string) (open func(context.Context, sshhost.Shell) error, err error) {
	name, err := c.find(node)
	switch {
	case err != nil:
		return nil, err
	case !c.location.Remote():
		return nil, &problem.Cause{What: "a local cluster has no machines to log in to", Why: "the files of its nodes are in " + c.location.Directory}
	case c.observer:
		return nil, &problem.Cause{What: "an observer has no shell", Err: sshhost.ErrReadOnly, Next: "Use an operator's key, and unset HOLDFAST_READ_ONLY."}
	case c.members[name].err != nil:
		return nil, c.members[name].err
	}
	if err := c.logins.LogIn(ctx, name); err != nil {
		return nil, err
	}
	return func(ctx context.Context, s sshhost.Shell) error { return c.logins.Shell(ctx, name, s) }, nil
}
