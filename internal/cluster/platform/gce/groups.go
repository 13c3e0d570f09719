// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A deleted instance drops out of its unmanaged group. If another resource managed the members, an apply that replaces all
// machines would leave the load balancer without backends until it has finished. So the groups belong to the user, and this
// package adds each server as soon as its machine exists. It removes no member.

// group is an unmanaged instance group of the cluster's project.
type group struct{ zone, name string }

var (
	groupRE = regexp.MustCompile(`^projects/([^/]+)/zones/([a-z0-9-]+)/instanceGroups/([a-z0-9-]+)$`)

	errGroupPath = errors.New("not the link or path of an instance group in the cluster's project")
	errGroupZone = errors.New("its zone has another group in the list, and a machine can be in only one load-balanced group")
)

func (c Config) parseGroup(link string) (g group, ok bool) {
	m := groupRE.FindStringSubmatch(path(link, c.Project))
	if m == nil || m[1] != c.Project {
		return group{}, false
	}
	return group{zone: m[2], name: m[3]}, true
}

func (c Config) checkGroups(check func(field, value string, ok bool, err error, next string)) {
	zones := map[string]bool{}
	for _, link := range c.InstanceGroups {
		g, ok := c.parseGroup(link)
		check("instance group", link, ok, errGroupPath, "Use its self_link, or zones/ZONE/instanceGroups/NAME.")
		if ok {
			check("instance group", link, !zones[g.zone], errGroupZone, "List one group per zone.")
			zones[g.zone] = true
		}
	}
}

// groups returns the configured groups by zone.
func (c Config) groups() map[string]group {
	byZone := map[string]group{}
	for _, link := range c.InstanceGroups {
		if g, ok := c.parseGroup(link); ok {
			byZone[g.zone] = g
		}
	}
	return byZone
}

// listMembers returns the names of the instances in each group, except in the given zones. A missing group has no members:
// the same apply may create it.
func (c *client) listMembers(ctx context.Context, groups map[string]group, silent []string) (map[group][]string, error) {
	members := map[group][]string{}
	for _, g := range groups {
		if slices.Contains(silent, g.zone) {
			continue
		}
		rows, err := all(ctx, c, "instanceGroups.listInstances", g.name, func(ctx context.Context) func() (*computepb.InstanceWithNamedPorts, error) {
			return c.groups.ListInstances(ctx, &computepb.ListInstancesInstanceGroupsRequest{Project: c.project, Zone: g.zone, InstanceGroup: g.name}, noRetry).Next
		})
		if err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		members[g] = nil
		for _, row := range rows {
			members[g] = append(members[g], last(row.GetInstance()))
		}
	}
	return members, nil
}

// memberListBody sets the body of instanceGroups.listInstances. Google's client for Go sends its whole request message
// there, whose fields the API does not have.
type memberListBody struct{ http.RoundTripper }

func (t memberListBody) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/listInstances") {
		const body = `{"instanceState":"ALL"}`
		r = r.Clone(r.Context()) // the original body is in memory, and needs no Close
		r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(body)), nil }
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
	}
	return t.RoundTripper.RoundTrip(r)
}

// CloseIdleConnections is called by http.Client.
func (t memberListBody) CloseIdleConnections() {
	(&http.Client{Transport: t.RoundTripper}).CloseIdleConnections()
}

// planGroup adds a server to its group: after the task that creates its machine, or else if it is not a member.
func planGroup(t, serial *task, want wantedNode, have observed) {
	members, listed := have.members[want.group]
	if !listed {
		return
	}
	does := func(t *task, v verb) bool {
		return slices.ContainsFunc(slices.Concat(t.stages...), func(a action) bool { return a.do == v })
	}
	join := action{do: joinGroup, name: want.group.name, instance: want.instance}
	switch {
	case does(serial, createInstance):
		serial.then(join)
	case does(t, waitInstance), does(t, waitDisk): // the next round decides
	case does(t, createInstance), !slices.Contains(members, want.instance.name):
		t.then(join)
	}
}

func (c *client) joinGroup(ctx context.Context, a action) error {
	i := a.instance
	err := c.mutate(ctx, "instanceGroups.addInstances", a.name, func(ctx context.Context, id *string) (*compute.Operation, error) {
		return c.groups.AddInstances(ctx, &computepb.AddInstancesInstanceGroupRequest{Project: c.project, Zone: i.zone, InstanceGroup: a.name, RequestId: id,
			InstanceGroupsAddInstancesRequestResource: &computepb.InstanceGroupsAddInstancesRequest{
				Instances: []*computepb.InstanceReference{{Instance: new(c.zonal(i.zone, "instances", i.name))}},
			}})
	})
	if err == nil || errors.Is(err, ErrTemporary) || errors.Is(err, ErrPermission) || ctx.Err() != nil {
		return err
	}
	g := group{zone: i.zone, name: a.name}
	if members, listErr := c.listMembers(ctx, map[string]group{g.zone: g}, nil); listErr == nil && slices.Contains(members[g], i.name) {
		return nil // an interrupted apply has added it
	}
	return &problem.Cause{What: fmt.Sprintf("machine %s cannot be added to instance group %s", i.name, a.name), Err: err,
		Next: "Check that the group exists, is unmanaged, and has the machine's network and subnetwork, and that the machine is in no other load-balanced group."}
}

// NetworkTag returns the network tag of all machines of a cluster.
func NetworkTag(cluster string) string { return tagOf(cluster) }

// InstanceLink returns the name and the self link of a node's machine.
func InstanceLink(project, zone, cluster, node string) (name, link string) {
	name = instanceName(cluster, node)
	return name, fmt.Sprintf("https://www.googleapis.com/compute/v1/projects/%s/zones/%s/instances/%s", project, zone, name)
}
