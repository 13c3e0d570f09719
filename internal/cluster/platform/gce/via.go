// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// sshNode returns how to log in to a machine, without its host keys.
func (p *Platform) sshNode(i model.Instance) ssh.Node {
	return p.cfg.SSHNode(i, p.client.GcloudEnv, p.tunnels)
}

// verifiedNode returns how to log in to a machine that has these host keys.
func (p *Platform) verifiedNode(i model.Instance, keys []string) ssh.Node {
	n := p.sshNode(i)
	n.HostKeys = keys
	if len(p.fixedKeys(i)) == 0 {
		// This is called between two attempts to connect. Its own login uses their slot, because it could wait forever for another.
		unlimited := p.cfg.SSHNode(i, p.client.GcloudEnv, nil)
		n.MoreHostKeys = func(ctx context.Context) ([]string, error) {
			return p.published.Refresh(ctx, p.keySource(i, unlimited))
		}
	}
	return n
}

// KeepConnections implements platform.ConnectionLimiter.
func (p *Platform) KeepConnections(n int) (closedSome bool) { return p.tunnels.Raise(n) }

// ViaNotice is model.Place.ViaNotice for this location.
func (p *Platform) ViaNotice(via machines.Via, public bool, attribute string) *problem.Error {
	return p.cfg.ViaNotice(via, public, attribute)
}

// jumpWorks returns an error if the actions create a machine behind a jump host that cannot be used. Unless wait is set, it
// does not wait for a jump host that may be booting.
func (p *Platform) jumpWorks(ctx context.Context, actions []model.Action, wait bool) error {
	route := p.cfg.Route(p.cfg.SSHVia, p.cfg.External)
	creates := slices.ContainsFunc(actions, func(a model.Action) bool { return a.Do == model.CreateInstance })
	if len(route.Jump) == 0 || !creates || p.cfg.Access.ReadOnly {
		return nil
	}
	access := p.cfg.Access
	if !wait {
		access.BootTimeout = -1
	}
	if err := ssh.CheckJump(ctx, route, access); err != nil {
		return &problem.Cause{What: "the jump host cannot be used", Err: err, Next: "Correct the provider's ssh.jump." + model.OtherWays}
	}
	return nil
}

// restoresAccess lists the actions that may be the remedy for a proxy command that cannot connect.
var restoresAccess = []model.Verb{model.CreateFirewall, model.ChangeFirewall, model.SetTags, model.ChangeLogin,
	model.StartInstance, model.ResumeInstance, model.WaitInstance}

func mayRestoreAccess(actions []model.Action) bool {
	return slices.ContainsFunc(actions, func(a model.Action) bool { return slices.Contains(restoresAccess, a.Do) })
}

// proxyWorks returns an error if the proxy command fails for every running machine of an existing cluster, and none of the
// actions can fix that. This keeps an apply from starting when it could not finish.
func (p *Platform) proxyWorks(ctx context.Context, c platform.Cluster, have model.Observed, actions []model.Action) error {
	if len(p.cfg.Route(p.cfg.SSHVia, p.cfg.External).Proxy) == 0 || mayRestoreAccess(actions) {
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
