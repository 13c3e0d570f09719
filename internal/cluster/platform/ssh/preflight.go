// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// probeTimeout is the timeout of a port probe, which a firewall may drop.
const probeTimeout = 3 * time.Second

// Preflight implements platform.Platform. It waits for booting machines, and reports the problems of all machines
// together.
func (p *Platform) Preflight(ctx context.Context, c platform.Cluster) error {
	nodes, bin, err := p.resolveCluster(c)
	if err != nil {
		return err
	}
	defer bin.close()
	all, err := p.inspect(ctx, c, bin.requirements())
	if err != nil {
		return err
	}
	ports := c.Ports.Beside(c.ConsulAgent)
	wrong := p.each(ctx, names(nodes), func(n *node) error { return n.checkNetwork(ctx, ports, all[n.name].inspection) })
	return wrong.join(len(nodes))
}

// inspect checks the machines of c's nodes and returns all their problems in one error. It changes nothing.
func (p *Platform) inspect(ctx context.Context, c platform.Cluster, requirements sshhost.Requirements) (answers, error) {
	all := answers{}
	var mu sync.Mutex // guards all
	nodes := map[string]platform.Node{}
	for _, n := range c.Active() {
		nodes[n.Name] = n
	}
	wrong := p.each(ctx, names(nodes), func(n *node) error {
		f, err := n.inspect(ctx, requirements)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		all[n.name] = answer{inspection: f}
		return nil
	})
	cluster := agentapi.Cluster{Name: c.Name, ID: c.ID}
	if len(wrong) == 0 && !p.replaceable {
		p.awaitDisks(ctx, c, all)
	}
	ending := all.destroyingIDs()
	for _, name := range all.names() {
		node := nodes[name]
		a := all[name]
		a.known = node.Known || a.disk != nil || !p.replaceable && a.claim() == nil && all.heldData(c, node)
		all[name] = a
		// A replaceable machine may be blank even though other nodes' specs list it.
		node.Known = !p.replaceable && all.needsData(c, node)
		wrong.add(name, a.checkUsableAs(cluster, node, ending))
		if has := a.claim(); has != nil && *has == (claim{cluster, name}) {
			wrong.add(name, platform.CheckPool(name, a.pool, c.Pool))
		}
	}
	wrong = append(wrong, all.sharedMachines()...)
	return all, wrong.join(len(nodes))
}

// inspect connects to the machine, checks its requirements and determines its owner.
func (n *node) inspect(ctx context.Context, requirements sshhost.Requirements) (inspection, error) {
	if err := n.wait(ctx); err != nil {
		return inspection{}, err
	}
	bound, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	facts, err := n.host.Facts(bound, binaryPath)
	if err != nil {
		return inspection{}, err
	}
	if err := together(facts.Check(n.cfg.Address, requirements)); err != nil {
		return inspection{}, err
	}
	return n.identify(ctx)
}

// sharedMachines returns an error for each node that shares its machine with another node.
func (as answers) sharedMachines() errs {
	var all errs
	seen := map[[2]string]string{}
	for _, name := range as.names() {
		a := as[name]
		if a.machine == "" || a.boot == "" {
			continue
		}
		key := [2]string{a.machine, a.boot}
		if other, ok := seen[key]; ok {
			all.add(name, &problem.Cause{What: "it has no machine of its own", Err: fmt.Errorf("%w: its address and that of node %s both lead to the machine with the machine id %s", errTwice, other, a.machine),
				Next: "Every node needs a machine of its own; this step changed nothing."})
			continue
		}
		seen[key] = name
	}
	return all
}

// checkNetwork checks that the node will be able to listen on its ports, and that they can be reached over SSH.
func (n *node) checkNetwork(ctx context.Context, ports agentapi.Ports, f inspection) error {
	var all []error
	if !f.mayHaveAddress(n.address) {
		all = append(all, &problem.Cause{What: "its server cannot listen on " + n.address, Err: fmt.Errorf("%w: it has %v", errAddress, f.addresses),
			Next: "Set cluster_address to the one of these at which the other nodes reach it."})
	}
	for _, at := range []struct {
		address string
		port    int
	}{{"127.0.0.1", ports.HTTP}, {n.address, ports.Server}, {n.address, ports.HTTPS}} {
		if at.port == 0 {
			continue
		}
		open, err := n.probePort(ctx, net.JoinHostPort(at.address, strconv.Itoa(at.port)))
		if err != nil {
			return together(append(all, err))
		}
		if open && f.claim() == nil {
			all = append(all, &problem.Cause{What: fmt.Sprintf("its engine cannot listen on %s port %d", at.address, at.port), Err: errPort,
				Next: fmt.Sprintf("Find the process with ss -ltnp sport = %d on the machine and stop it, or configure other ports.", at.port)})
		}
	}
	return together(all)
}

// probePort reports whether a process listens on the given address of the machine.
func (n *node) probePort(ctx context.Context, address string) (bool, error) {
	bound, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := n.host.DialContext(bound, "tcp", address)
	if err == nil {
		return true, conn.Close()
	}
	refusal, refused := errors.AsType[*ssh.OpenChannelError](err)
	switch {
	case refused && refusal.Reason == ssh.Prohibited:
		return false, &problem.Cause{What: "the engine's API cannot be reached through " + n.cfg.Address, Err: fmt.Errorf("%w: %w", errForwarding, err),
			Next: "Allow it there in /etc/ssh/sshd_config: AllowTcpForwarding local; then systemctl reload ssh."}
	case refused, bound.Err() != nil && ctx.Err() == nil:
		return false, nil
	}
	return false, err
}
