// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A machine that another tool has replaced has no record. Only the store on its disk shows which node it is, and that
// disk may be attached after the machine has booted.

var (
	_ platform.Foreign       = (*Platform)(nil)
	_ platform.Fingerprinter = (*Platform)(nil)
)

const (
	defaultDiskTimeout = 2 * time.Minute // as the default of Access.BootTimeout
	diskPollInterval   = time.Second
	// anyCluster makes an inspection read the disks although no cluster is expected.
	anyCluster = "any"
)

// DiskTimeout implements platform.Foreign.
func (p *Platform) DiskTimeout() time.Duration { return p.diskTimeout }

// Recognize implements platform.Foreign. It ignores machines that cannot be inspected, because Adopt reports those.
func (p *Platform) Recognize(ctx context.Context) ([]agentapi.Cluster, error) {
	names := p.names()
	disks := make([][]claim, len(names))
	_ = p.each(ctx, names, func(n *node) error {
		if err := n.try(ctx); err != nil {
			return err
		}
		f, err := n.identifyIn(ctx, anyCluster)
		disks[slices.Index(names, n.name)] = f.disks
		return err
	})
	var clusters []agentapi.Cluster
	for _, d := range slices.Concat(disks...) {
		if !slices.Contains(clusters, d.Cluster) {
			clusters = append(clusters, d.Cluster)
		}
	}
	return clusters, ctx.Err()
}

// Fingerprint implements platform.Fingerprinter.
func (p *Platform) Fingerprint(ctx context.Context, name string) (string, error) {
	if p.nodes[name] == nil {
		return "", nodeError{name, errNoMachine}
	}
	fingerprint, err := p.identifyAll(ctx, []string{name}, (*node).try)[name].fingerprint()
	if err != nil {
		return "", nodeError{name, err}
	}
	return fingerprint, nil
}

// fingerprint returns a hash of the machine ID and the boot ID.
func (a answer) fingerprint() (string, error) {
	switch {
	case a.err != nil:
		return "", a.err
	case a.boot == "":
		return "", fmt.Errorf("%w: the machine reports no boot ID", sshhost.ErrAnswer)
	}
	sum := sha256.Sum256([]byte(a.machine + "\n" + a.boot))
	return fmt.Sprintf("%x", sum[:6]), nil
}

// heldData reports whether the node has ever held data of c. The evidence is the caller's knowledge, or another node's
// spec. Without either, one server's disk proves that the cluster has run, so that every server may have voted.
func (as answers) heldData(c platform.Cluster, node platform.Node) bool {
	servers := as.servers(agentapi.Cluster{Name: c.Name, ID: c.ID})
	if node.Known || slices.Contains(servers, node.Name) {
		return true
	}
	if node.Client || len(servers) > 0 || slices.ContainsFunc(c.Nodes, func(n platform.Node) bool { return n.Known }) {
		return false
	}
	return slices.ContainsFunc(c.Nodes, func(n platform.Node) bool { return as[n.Name].disk != nil })
}

// needsData reports whether the node's machine is refused unless it has the node's record or disk. A node may rejoin
// without its data if the operator accepts that, and a majority of the voters has kept theirs.
func (as answers) needsData(c platform.Cluster, node platform.Node) bool {
	voters, intact := 0, 0
	for _, n := range c.Nodes {
		if !n.Voter {
			continue
		}
		voters++
		if has := as[n.Name].claim(); has != nil && has.Cluster.ID == c.ID {
			intact++
		}
	}
	return as.heldData(c, node) && (!node.MayBeBlank() || 2*intact <= voters)
}

// withoutDisk returns the nodes that need their data and whose machines do not have it.
func (as answers) withoutDisk(c platform.Cluster) (names []string) {
	for _, n := range c.Active() {
		if as[n.Name].claim() == nil && as.needsData(c, n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// awaitDisks updates all until no node lacks its data disk, or the timeout expires.
func (p *Platform) awaitDisks(ctx context.Context, c platform.Cluster, all answers) {
	missing := all.withoutDisk(c)
	if len(missing) == 0 || p.diskTimeout <= 0 {
		return
	}
	p.progress.Step("wait up to %s for the data disks of %s", p.diskTimeout, strings.Join(missing, ", "))
	ctx, cancel := context.WithTimeout(ctx, p.diskTimeout)
	defer cancel()
	for ; len(missing) > 0 && retry.Sleep(ctx, diskPollInterval); missing = all.withoutDisk(c) {
		for name, a := range p.identifyAll(ctx, missing, (*node).wait) {
			if a.err == nil { // otherwise the previous result stands
				all[name] = a
			}
		}
	}
}
