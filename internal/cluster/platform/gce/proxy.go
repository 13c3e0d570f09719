// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
)

// restoresAccess lists the actions that may be the remedy for a proxy command that cannot connect.
var restoresAccess = []model.Verb{model.CreateFirewall, model.ChangeFirewall, model.SetTags, model.StartInstance, model.ResumeInstance, model.WaitInstance}

// proxyWorks returns an error if the proxy command fails for every running machine of an existing cluster, and none of the
// actions can change that. The apply could not be completed, so it does not start.
func (p *Platform) proxyWorks(ctx context.Context, c platform.Cluster, have model.Observed, actions []model.Action) error {
	if len(p.cfg.Access.Proxy) == 0 || slices.ContainsFunc(actions, func(a model.Action) bool { return slices.Contains(restoresAccess, a.Do) }) {
		return nil
	}
	var failure error
	for _, n := range c.Nodes {
		if !n.Known || !slices.ContainsFunc(have.Instances, func(i model.Instance) bool { return i.Node() == n.Name && i.Status == "RUNNING" }) {
			continue
		}
		if _, failure = p.Node(n.Name).Agent().Status(ctx); !errors.Is(failure, sshhost.ErrProxy) {
			return nil
		}
	}
	return failure
}
