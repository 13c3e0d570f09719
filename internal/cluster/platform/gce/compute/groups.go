// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ListMembers returns the names of the instances in each group, except in the given zones. A missing group has no members:
// the same apply may create it.
func (c *Client) ListMembers(ctx context.Context, groups map[string]model.Group, silent []string) (map[model.Group][]string, error) {
	members := map[model.Group][]string{}
	for _, g := range groups {
		if slices.Contains(silent, g.Zone) {
			continue
		}
		rows, err := all(ctx, c, "instanceGroups.listInstances", g.Name, func(ctx context.Context) func() (*computepb.InstanceWithNamedPorts, error) {
			return c.groups.ListInstances(ctx, &computepb.ListInstancesInstanceGroupsRequest{Project: c.project, Zone: g.Zone, InstanceGroup: g.Name}, noRetry).Next
		})
		if err != nil && !errors.Is(err, model.ErrNotFound) {
			return nil, err
		}
		members[g] = nil
		for _, row := range rows {
			members[g] = append(members[g], model.LastSegment(row.GetInstance()))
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

func (c *Client) joinGroup(ctx context.Context, a model.Action) error {
	i := a.Instance
	err := c.Mutate(ctx, "instanceGroups.addInstances", a.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.groups.AddInstances(ctx, &computepb.AddInstancesInstanceGroupRequest{Project: c.project, Zone: i.Zone, InstanceGroup: a.Name, RequestId: id,
			InstanceGroupsAddInstancesRequestResource: &computepb.InstanceGroupsAddInstancesRequest{
				Instances: []*computepb.InstanceReference{{Instance: new(c.zonal(i.Zone, "instances", i.Name))}},
			}})
	})
	if err == nil || errors.Is(err, model.ErrTemporary) || errors.Is(err, model.ErrPermission) || ctx.Err() != nil {
		return err
	}
	g := model.Group{Zone: i.Zone, Name: a.Name}
	if members, listErr := c.ListMembers(ctx, map[string]model.Group{g.Zone: g}, nil); listErr == nil && slices.Contains(members[g], i.Name) {
		return nil // an interrupted apply has already added the machine
	}
	return &problem.Cause{What: fmt.Sprintf("machine %s cannot be added to instance group %s", i.Name, a.Name), Err: err,
		Next: "Check that the group exists, is unmanaged, and has the machine's network and subnetwork, and that the machine is in no other load-balanced group."}
}
