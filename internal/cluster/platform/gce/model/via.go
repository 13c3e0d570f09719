// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// This file derives from the way into the machines what depends on it: the sources of the firewall rule, the address and
// the route of a connection, and the advice. Grants adds the permission.

// Via returns the way into the machine.
func (i Instance) Via() machines.Via { return machines.Via(i.Metadata[MetaVia]) }

// Client reports whether the machine is labeled as that of a client node.
func (i Instance) Client() bool { return i.Labels[LabelStores] == "0" }

// sshSources returns the sorted ranges that may reach port 22.
func (c Config) sshSources() []string {
	ranges := slices.Clone(c.SSHRanges)
	if c.SSHVia == machines.ViaIAP && !slices.Contains(ranges, machines.IAPRange) {
		ranges = append(ranges, machines.IAPRange)
	}
	slices.Sort(ranges)
	return ranges
}

// withoutImpliedSource returns the ranges that must be configured for an SSH rule with these sources, or nil.
func (c Config) withoutImpliedSource(sources []string) (ranges []string) {
	for _, r := range sources {
		if c.SSHVia != machines.ViaIAP || r != machines.IAPRange {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

// SSHAddress returns the address at which SSH connections arrive.
func (i Instance) SSHAddress() string {
	if i.Public && (i.Via() == machines.ViaExternal || i.Via() == "") {
		return cmp.Or(i.External, i.Address) // a machine that is not running has no external address
	}
	return i.Address
}

// iapCommand opens a tunnel as gcloud compute ssh does.
var iapCommand = sshhost.ProxyCommand{"gcloud", "compute", "start-iap-tunnel", "{instance}", "{port}", "--listen-on-stdin",
	"--project={project}", "--zone={zone}", "--verbosity=warning", "--quiet"}

// MaxTunnels is how many proxy commands run for one location. Each gcloud takes about 50 MB.
const MaxTunnels = 8

// OtherWays ends the advice for a way that does not work.
const OtherWays = ` Or choose another way in with ssh_via: "iap" (needs gcloud), "external" (external addresses), ` +
	`"jump" (the provider's ssh.jump) or "internal" (from within the network).`

// WithOtherWays adds the alternatives to the error of a first login that found no SSH server. It returns any other error unchanged.
func WithOtherWays(err error) error {
	if !errors.Is(err, sshhost.ErrUnreachable) {
		return err
	}
	return &problem.Cause{What: "the way into the machines does not work", Err: err, Next: "Apply again when it does." + OtherWays}
}

// Route returns the route for a way. public is set if the machine has an external address. The route of IAP still lacks
// the credentials.
func (p Place) Route(via machines.Via, public bool) ssh.Route {
	r := ssh.Route{Name: string(via), Proxy: p.Access.Proxy}
	if via == machines.ViaJump || via == "" {
		r.Jump = p.Access.Jump
	}
	const running = "Check that the machine is running, and that "
	switch {
	case via == machines.ViaIAP:
		r.Proxy = iapCommand
		r.Advice = running + "gcloud is installed, the provider's credentials have the role roles/iap.tunnelResourceAccessor, and a firewall " +
			"rule admits " + machines.IAPRange + " to port 22."
	case len(r.Jump) > 0:
		r.Advice = running + "the jump host is in its network, and a firewall rule (ssh_ranges) admits the jump host's internal address to port 22."
	case len(r.Proxy) > 0:
		r.Advice = running + "the provider's ssh.proxy_command prints the server's SSH banner in a terminal, without prompting. A firewall rule " +
			"(ssh_ranges) must admit the proxy to port 22; IAP connects from " + machines.IAPRange + "."
	case via == machines.ViaExternal, via == "" && public:
		r.Advice = running + "a firewall rule (ssh_ranges) admits the public address of the machine that runs Terraform to port 22."
	default:
		r.Advice = running + "Terraform runs within its network or behind a VPN to it, and a firewall rule (ssh_ranges) admits that " +
			"machine to port 22."
	}
	return r
}

// SSHNode returns how to log in to a machine, without its host keys. gcloudEnv provides the credentials of IAP.
func (c Config) SSHNode(i Instance, gcloudEnv func(context.Context) ([]string, error), tunnels *sshhost.Tunnels) ssh.Node {
	route := c.Route(i.Via(), i.Public)
	if i.Via() == machines.ViaIAP {
		route.ProxyEnv = gcloudEnv
	}
	if len(route.Proxy) > 0 {
		route.Tunnels = tunnels
	}
	route.Advice += i.DeadAdvice()
	return ssh.Node{
		User: c.LoginUser(i), Address: i.SSHAddress(), ClusterAddress: i.Address, Instance: i.Identity(c.Project), Route: &route,
		LoginAdvice: func(key string) string { return c.LoginAdvice(i, key) },
	}
}

// LoginCommand returns a command with which a person logs in to a machine, by the way that Terraform takes. gcloud needs no key of
// the provider, because it adds the person's own. The provider's proxy command is not included, because it may hold a credential.
func (p Place) LoginCommand(i Instance) string {
	words := []string{"gcloud", "compute", "ssh", i.Name, "--project", p.Project, "--zone", i.Zone}
	if i.Via() == machines.ViaIAP {
		return shell.Line(append(words, "--tunnel-through-iap")...)
	}
	if i.SSHAddress() == i.Address {
		words = append(words, "--internal-ip")
	}
	var hops []string
	for _, hop := range p.Route(i.Via(), i.Public).Jump {
		hops = append(hops, hop.User+"@"+net.JoinHostPort(hop.Address, strconv.Itoa(cmp.Or(hop.Port, 22))))
	}
	if len(hops) > 0 {
		words = append(words, "--", "-J", strings.Join(hops, ","))
	}
	return shell.Line(words...)
}

// These errors explain why a way cannot work.
var (
	ErrNoGcloud = errors.New("IAP tunnels are opened by gcloud")
	ErrNoJump   = errors.New("the provider has no ssh.jump")
)

// CheckVia returns an error if the plan gives a machine a way for which this process lacks the means. A read-only plan may not
// have those of the apply.
func (c Config) CheckVia(todo Plan) error {
	if c.Access.ReadOnly || !slices.ContainsFunc(todo.Actions(), Action.SetsLogin) {
		return nil
	}
	what := fmt.Sprintf("ssh_via = %q cannot work", c.SSHVia)
	if c.SSHVia == machines.ViaJump && len(c.Access.Jump) == 0 {
		return &problem.Cause{What: what, Err: ErrNoJump, Next: "Configure the jump host there." + OtherWays}
	}
	if c.SSHVia != machines.ViaIAP {
		return nil
	}
	if err := iapCommand.Check(); err != nil {
		return &problem.Cause{What: what, Err: fmt.Errorf("%w: %w", ErrNoGcloud, err),
			Next: "Install the Google Cloud CLI (https://cloud.google.com/sdk/docs/install); it needs no login of its own." + OtherWays}
	}
	return nil
}

// ViaNotice returns the warning for new machines if the configuration specifies no way into them, or nil. public is set if they
// get external addresses. attribute is the one that would choose the way.
func (p Place) ViaNotice(via machines.Via, public bool, attribute string) *problem.Error {
	if via != "" || public || len(p.Access.Jump) > 0 || len(p.Access.Proxy) > 0 {
		return nil
	}
	return &problem.Error{Field: attribute, What: "Terraform may be unable to reach the machines",
		Why: attribute + " is not set, so SSH connects to their internal addresses. That works only from within the network or through a VPN",
		Next: `From a laptop or a CI runner, set it to "iap", which connects through Google's IAP and needs gcloud. The other ways are ` +
			`"external" (external addresses) and "jump" (the provider's ssh.jump). "internal" confirms that Terraform runs within the network.`}
}
