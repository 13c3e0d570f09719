// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Finds configures a server whose configuration does not list all servers. It discovers them before it starts.
type Finds struct {
	// Join is retry_join, which package autojoin resolves to addresses.
	Join []string
	// Expect is the number of servers that bootstrap the cluster together, or 0 for a server that only joins.
	Expect int
}

// finds reports whether retry_join only lists seeds from which the other servers are discovered. Without Consul's
// defaults, a list that includes this server and has at least bootstrap_expect entries is the complete list of servers.
func (f *File) finds(c *Config, advertise string) bool {
	self := false
	if f.likeConsul() && !slices.ContainsFunc(f.RetryJoin, func(entry string) bool { return strings.Contains(entry, "=") }) {
		return true
	}
	for _, entry := range f.RetryJoin {
		if joinentry.IsCloud(entry) {
			return true
		}
		_, address, named := strings.Cut(entry, "=")
		if !named {
			address = entry
		}
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), strconv.Itoa(c.Ports.Server))
		}
		self = self || address == advertise
	}
	return len(f.RetryJoin) > 0 && (!self || f.BootstrapExpect > len(f.RetryJoin))
}

func (f *File) find(c *Config, advertise string) error {
	join, err := f.seeds(c)
	if err != nil {
		return err
	}
	c.Finds = &Finds{Join: join, Expect: f.BootstrapExpect}
	if f.Bootstrap && f.BootstrapExpect > 1 {
		return refuse("bootstrap_expect", strconv.Itoa(f.BootstrapExpect), "cannot be combined with bootstrap", "Omit bootstrap.")
	}
	if f.Bootstrap {
		c.Finds.Expect = 1
	}
	name, err := f.nodeName()
	if err != nil {
		return err
	}
	c.Node = cmp.Or(name, "n1")
	c.DefaultName = f.NodeName == ""
	c.Servers = []agentapi.Server{{Name: c.Node, Address: advertise, Voter: true}}
	return nil
}

// nodeName returns node_name, or else the machine's name: in full with Consul's defaults, and otherwise its first label.
func (f *File) nodeName() (string, error) {
	if f.NodeName != "" {
		return f.NodeName, nil
	}
	host, err := os.Hostname()
	if err != nil {
		return "", refuse("node_name", "", "not set, and the host name is unavailable: "+err.Error(), "Set a node name.")
	}
	if !f.likeConsul() {
		host, _, _ = strings.Cut(host, ".")
	}
	return host, nil
}

// nameNotUsed starts the warning about a node_name that the list of servers overrides.
const nameNotUsed = "node_name "

// WithOwnName returns the configuration under OwnName, which must be set. The servers then learn each other's names
// before they bootstrap. A server of a cluster that already uses the names of the list must not switch to it.
func (c *Config) WithOwnName() *Config {
	own, spec := *c, *c.Spec
	own.Spec, own.OwnName, own.Finds = &spec, "", &Finds{Expect: len(c.Servers)}
	own.Times.MinVoters = max(c.Times.MinVoters, len(c.Servers)) // every listed server is meant to vote
	for _, s := range c.Servers {
		own.Finds.Join = append(own.Finds.Join, s.Address)
	}
	spec.Node, spec.Servers = c.OwnName, []agentapi.Server{{Name: c.OwnName, Address: c.ServerAddress(), Voter: true}}
	if c.NodeID == NodeID(c.Cluster.ID, c.Node) {
		own.NodeID = NodeID(c.Cluster.ID, c.OwnName)
	}
	own.Warnings = slices.DeleteFunc(slices.Clone(c.Warnings), func(w string) bool { return strings.HasPrefix(w, nameNotUsed) })
	own.Ignored = maps.Clone(c.Ignored)
	delete(own.Ignored, "node_name")
	return &own
}

// seeds returns the valid entries of retry_join. Like Consul, a node starts with a malformed entry, which only causes a
// warning. f keeps it: without any entry, a server would bootstrap a cluster of its own. A node whose cloud entry is
// malformed and that has no other could never join, and is refused.
func (f *File) seeds(c *Config) (valid []string, _ error) {
	for i, entry := range f.RetryJoin {
		err := joinentry.Check(entry)
		if err != nil {
			c.Warnings = append(c.Warnings, "ignoring "+joinFault(i, err.Error()))
			continue
		}
		valid = append(valid, entry)
		for _, warning := range joinentry.Warnings(entry) {
			c.Warnings = append(c.Warnings, joinFault(i, warning))
		}
	}
	if len(valid) == 0 && slices.ContainsFunc(f.RetryJoin, joinentry.IsCloud) {
		return nil, f.checkJoin()
	}
	return valid, nil
}

// checkJoin returns one error for all malformed entries of retry_join.
func (f *File) checkJoin() error {
	var faults []string
	for i, entry := range f.RetryJoin {
		if err := joinentry.Check(entry); err != nil {
			faults = append(faults, joinFault(i, err.Error()))
		}
	}
	if len(faults) == 0 {
		return nil
	}
	return refuseJoin(strings.Join(faults, "; "))
}

// joinFault describes the entry of retry_join at index i without showing it, because it may contain credentials.
func joinFault(i int, why string) string { return fmt.Sprintf("entry %d of retry_join: %s", i+1, why) }

func refuseJoin(why string) error {
	return &problem.Cause{What: "the configuration is refused", Why: why,
		Next: "Specify an address, a DNS name, name=host:port, or a cloud's tag, such as provider=aws tag_key=KEY tag_value=VALUE.", Field: "retry_join"}
}

var addressTemplate = lazyregexp.New(`\{\{.*\}\}`)

// shownJoin returns an entry of retry_join as the running configuration shows it. Its template need not be resolved.
func shownJoin(entry string) string {
	if joinentry.Check(addressTemplate.ReplaceAllString(entry, "0")) != nil {
		return "<invalid>"
	}
	if joinentry.IsCloud(entry) { // what looks like one template may be two, with a secret between them
		return joinentry.WithoutSecrets(addressTemplate.ReplaceAllString(entry, "template"))
	}
	return entry
}
