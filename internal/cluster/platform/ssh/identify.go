// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"cmp"
	"context"
	_ "embed" // the script
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

//go:embed script/look.sh
var lookScript string

// Limits on the duration and output of an inspection.
const (
	inspectTimeout     = 30 * time.Second
	inspectOutputLimit = 2 * agentapi.MaxBody // a spec, in base64
)

// An inspection is the result of inspecting a machine.
type inspection struct {
	address string // the address that was dialled
	// machine and boot are the machine ID and boot ID. Only the pair is unique: clones may share the first, and
	// containers on one host share the second.
	machine, boot string
	record        *record           // nil if the machine has no record
	rebooted      platform.Triggers // the reboot triggers that it has served
	// spec is the node named in the agent's spec, or nil if the agent has no spec. It identifies a machine whose record
	// was lost. A spec is never written before the record.
	spec *claim
	// disks holds the owners of the first stores found on a machine that has neither record nor spec. disk is the one
	// among them that matches the expected node; see Expect.
	disks []claim
	disk  *claim
	// unread names the data disks whose owner could not be determined, on a machine that has neither record nor spec.
	unread string
	// servers lists the servers in the agent's spec.
	servers []string
	// pool is the one that the record or the spec names.
	pool string
	// pki, binary and unit report whether those files exist.
	pki, binary, unit bool
	addresses         []netip.Addr // empty if the machine cannot list them
}

// claim returns the node that the machine belongs to, according to its record, its agent's spec or its disks, in that
// order. It returns nil for an unclaimed machine.
func (f inspection) claim() *claim {
	switch {
	case f.record != nil:
		return &claim{f.record.Cluster, f.record.Node}
	case f.spec != nil:
		return f.spec
	}
	return f.disk
}

// claim is a node of a cluster.
type claim struct {
	Cluster agentapi.Cluster `json:"cluster"`
	Node    string           `json:"node"`
}

// identify determines which node the machine belongs to. It changes nothing.
func (n *node) identify(ctx context.Context) (inspection, error) {
	return n.identifyIn(ctx, n.expected())
}

// identifyIn is like identify, for the cluster with the given ID. If the ID is empty, no disk is read.
func (n *node) identifyIn(ctx context.Context, expected string) (inspection, error) {
	if n.readOnly {
		return n.identifyAsObserver(ctx)
	}
	result, err := n.host.Run(ctx, sshhost.Command{What: "inspecting " + stateDir, Script: lookScript, Root: true, Idempotent: true,
		Env:     map[string]string{"DIR": stateDir, "BINARY": binaryPath, "UNIT": unitPath, "EXPECTED": expected, "LC_ALL": "C"},
		Timeout: inspectTimeout, OutputLimit: inspectOutputLimit})
	if err != nil {
		return inspection{}, err
	}
	f, err := parseLook(n.cfg.Address, result.Stdout)
	f.disk = f.own(expected, n.name)
	return f, err
}

func parseLook(address string, out []byte) (inspection, error) {
	a := sshhost.Answer(out)
	if a["complete"] != "yes" {
		return inspection{}, fmt.Errorf("%w: inspecting %s returned incomplete output", sshhost.ErrAnswer, stateDir)
	}
	f := inspection{address: address, machine: a["machine"], boot: a["boot"], pki: a["pki"] == "yes", binary: a["binary"] == "yes", unit: a["unit"] == "yes", addresses: parseAddresses(a["addresses"]), disks: parseDisks(a["disks"])}
	f.rebooted = platform.ParseRebootRecord(a["rebooted"]).Served(f.boot)
	if f.unread = strings.TrimSpace(a["unread"]); f.unread == "" && len(f.disks) < len(strings.Fields(a["disks"])) {
		f.unread = "a disk with a corrupt " + store.FileName
	}
	if text, ok := a["record"]; ok {
		b, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return inspection{}, fmt.Errorf("%w: node.json: %w", sshhost.ErrAnswer, err)
		}
		if f.record, err = decodeRecord(b); err != nil {
			return inspection{}, unreadable(address, err)
		}
		f.pool = f.record.Pool
	}
	if text, ok := a["spec"]; ok {
		b, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return inspection{}, fmt.Errorf("%w: spec.json: %w", sshhost.ErrAnswer, err)
		}
		var spec struct {
			Spec struct {
				claim
				Servers  []agentapi.Server `json:"servers"`
				NodeMeta map[string]string `json:"node_meta"`
			} `json:"spec"`
		}
		if err := json.Unmarshal(b, &spec); err != nil {
			return inspection{}, &problem.Cause{What: "the cluster of the agent on " + address + " cannot be determined", Err: fmt.Errorf("%s/spec.json: %w", stateDir, err),
				Next: "Restore the file from a copy, or, if the machine holds nothing that is needed, remove " + stateDir + " there."}
		}
		f.spec = &spec.Spec.claim
		for _, s := range spec.Spec.Servers {
			f.servers = append(f.servers, s.Name)
		}
		if !slices.Contains(f.servers, f.spec.Node) {
			f.pool = cmp.Or(f.pool, platform.MarkedPool(spec.Spec.NodeMeta, f.spec.Cluster.ID))
		}
	}
	return f, nil
}

// own returns the owner of the store that identifies a reinstalled machine as the given node, or nil.
func (f inspection) own(cluster, node string) *claim {
	for _, d := range f.disks {
		if cluster != "" && d.Cluster.ID == cluster && d.Node == node {
			return &d
		}
	}
	return nil
}

// parseDisks decodes base64-encoded store identities. It skips invalid ones, which is safe because the agent checks a
// disk more thoroughly before writing to it.
func parseDisks(text string) []claim {
	var all []claim
	for _, word := range strings.Fields(text) {
		var file struct {
			Identity store.Identity `json:"identity"`
		}
		b, err := base64.StdEncoding.DecodeString(word)
		if err == nil && json.Unmarshal(b, &file) == nil && file.Identity.ClusterID != "" {
			all = append(all, claim{agentapi.Cluster{Name: file.Identity.Cluster, ID: file.Identity.ClusterID}, file.Identity.Node})
		}
	}
	return all
}

// parseAddresses parses the output of "ip -o addr", in which each "inet" or "inet6" is followed by an address in CIDR
// notation.
func parseAddresses(text string) []netip.Addr {
	var all []netip.Addr
	words := strings.Fields(text)
	for i := range len(words) - 1 {
		if words[i] != "inet" && words[i] != "inet6" {
			continue
		}
		ip, _, _ := strings.Cut(words[i+1], "/")
		if a, err := netip.ParseAddr(ip); err == nil {
			all = append(all, a.Unmap())
		}
	}
	return all
}

// mayHaveAddress reports whether the machine has the address. It returns true if the machine's addresses are unknown.
func (f inspection) mayHaveAddress(address string) bool {
	ip, err := netip.ParseAddr(address)
	return err != nil || len(f.addresses) == 0 || ip.IsLoopback() || slices.Contains(f.addresses, ip)
}

// checkUsableAs returns an error unless the machine may be used as the given node of the cluster. The parameter ending lists
// the IDs of clusters that will be destroyed first.
func (f inspection) checkUsableAs(cluster agentapi.Cluster, node platform.Node, ending []string) error {
	const elsewhere = "Use another machine, or destroy that cluster first; this step changed nothing."
	refuse := func(err error, has claim, next string) error {
		return &problem.Cause{What: f.address + " is not used",
			Err: fmt.Errorf("%w: it is node %s of cluster %s (%s), but node %s of %s (%s) is requested",
				err, has.Node, has.Cluster.Name, has.Cluster.ID, node.Name, cluster.Name, cluster.ID), Next: next}
	}
	r := f.record
	if r != nil && r.Destroying && r.Cluster.ID == cluster.ID {
		return refuse(errDestroying, claim{r.Cluster, r.Node}, "Run terraform destroy again to finish, then apply.")
	}
	has := f.claim()
	if has != nil && r != nil && slices.Contains(ending, r.Cluster.ID) {
		has = nil // the destroy will release the machine
	}
	switch {
	case has == nil && node.Known:
		return &problem.Cause{What: f.address + " is not used",
			Err: fmt.Errorf("%w: node %s holds data, but this machine has none of it%s", errBlank, node.Name, f.otherDisks()),
			Next: "Correct the address. If the machine was reinstalled, attach the node's data disk, or restore its " + stateDir + ". If its data is lost, " +
				"set nodes." + node.Name + ".replace_store to a new value: the server then rejoins with an empty store. " + platform.RestoreAdvice + " This step changed nothing."}
	case has == nil:
		return nil
	case has.Cluster != cluster:
		return refuse(errOther, *has, elsewhere)
	case has.Node != node.Name:
		return refuse(errOtherNode, *has, "Assign each node its original machine; this step changed nothing.")
	}
	return nil
}

// otherDisks describes the data disks of a machine that lacks the expected one.
func (f inspection) otherDisks() (text string) {
	for _, d := range f.disks {
		text += fmt.Sprintf("; it has the disk of node %s of cluster %s (%s)", d.Node, d.Cluster.Name, d.Cluster.ID)
	}
	if f.unread != "" {
		text += "; the contents of " + f.unread + " cannot be read"
	}
	return text
}

// answer is the result or error of inspecting one node's machine.
type answer struct {
	inspection
	err   error
	known bool // the node was created earlier, according to the caller or its disk
	// createsUser is set if the machine may reject a login because it is still booting.
	createsUser bool
}

// answers holds the inspection results by node.
type answers map[string]answer

// servers returns the servers listed in the agents' specs for the cluster. A spec proves that every server in it had a
// machine.
func (as answers) servers(cluster agentapi.Cluster) []string {
	var names []string
	for _, a := range as {
		if a.spec != nil && a.spec.Cluster == cluster && !a.awaitsServers() {
			names = append(names, a.servers...)
		}
	}
	return names
}

// destroyingIDs returns the IDs of partially destroyed clusters.
func (as answers) destroyingIDs() []string {
	var ids []string
	for _, a := range as {
		if r := a.record; r != nil && r.Destroying && !slices.Contains(ids, r.Cluster.ID) {
			ids = append(ids, r.Cluster.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// failures returns the errors of the machines that could not be inspected.
func (as answers) failures() errs {
	var all errs
	for name, a := range as {
		all.add(name, a.err)
	}
	return all
}

// waitFor returns the nodes whose machines are unreachable and may still be booting.
func (as answers) waitFor() []string {
	var names []string
	for name, a := range as {
		if errors.Is(a.err, sshhost.ErrUnreachable) || a.createsUser && errors.Is(a.err, sshhost.ErrAuth) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// errOwnerUnknown means that the reachable machines are all unclaimed, but some machines are unreachable.
var errOwnerUnknown = errors.New("some machines do not respond, and none of the others belongs to a cluster")

// owningCluster returns the cluster that all records name. ok is false if no cluster exists or if it is partially destroyed. An
// unclaimed machine is one that an interrupted apply did not reach.
//
// Unreachable machines are ignored if another machine names a cluster. Otherwise owningCluster returns errOwnerUnknown,
// because an unreachable machine may be the only one that an apply claimed.
func (as answers) owningCluster() (cluster agentapi.Cluster, ok bool, err error) {
	var first, dying *claim
	for _, name := range as.names() {
		has := as[name].claim()
		switch {
		case has == nil:
			continue
		case as[name].record != nil && as[name].record.Destroying:
			// The leftovers of an interrupted destroy do not conflict with machines that now belong to another cluster.
			dying = has
			continue
		case first != nil && has.Cluster != first.Cluster:
			return agentapi.Cluster{}, false, &problem.Cause{What: "the machines do not form one cluster",
				Err: fmt.Errorf("%w: that of node %s to %s (%s), that of node %s to %s (%s)", errDisagree,
					first.Node, first.Cluster.Name, first.Cluster.ID, name, has.Cluster.Name, has.Cluster.ID),
				Next: "Specify the machines of one cluster, or destroy the cluster that is no longer needed; this step changed nothing."}
		case has.Node != name:
			return agentapi.Cluster{}, false, nodeError{name, as[name].checkUsableAs(has.Cluster, platform.Node{Name: name}, nil)}
		}
		first = has
	}
	silent := as.failures()
	switch {
	case first != nil:
		return first.Cluster, !slices.Contains(as.destroyingIDs(), first.Cluster.ID), nil
	case dying != nil:
		return dying.Cluster, false, nil
	case len(silent) == 0:
		return agentapi.Cluster{}, false, nil
	}
	return agentapi.Cluster{}, false, fmt.Errorf("%w: %w", errOwnerUnknown, silent.join(len(as)))
}

func (as answers) names() []string {
	var names []string
	for name := range as {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
