// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Paths on a machine.
const (
	stateDir   = "/var/lib/holdfast" // node.json, and the agent's records
	recordPath = stateDir + "/node.json"
	binaryDir  = "/usr/local/bin"
	binaryName = "holdfast"
	binaryPath = binaryDir + "/" + binaryName
	socketPath = "/run/holdfast/agent.sock"
	mountsDir  = "/srv/holdfast"
	unitPath   = "/etc/systemd/system/holdfast-agent.service"
)

// maxJumpLogins limits concurrent logins through jump hosts, because OpenSSH drops connections once ten are unauthenticated.
// It also limits how many proxy commands start concurrently.
const maxJumpLogins = 8

// Platform runs a cluster on existing machines. It is safe for concurrent use.
type Platform struct {
	nodes       map[string]*node
	replaceable bool
	diskTimeout time.Duration
	progress    platform.Progress
}

var _ platform.Platform = (*Platform)(nil)

// New returns a platform for the configured machines. It does not connect yet.
func New(cfg Config) (*Platform, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	attempts := make(chan struct{}, maxJumpLogins)
	p := &Platform{nodes: map[string]*node{}, replaceable: cfg.Replaceable, diskTimeout: cmp.Or(cfg.Access.BootTimeout, defaultDiskTimeout)}
	var wrong errs
	for name, n := range cfg.Nodes {
		host, err := cfg.host(n, attempts, func(line string) { p.progress.Step("node %s: %s", name, line) })
		if err != nil {
			wrong.add(name, err)
			continue
		}
		address, _ := n.clusterAddress() // validated
		p.nodes[name] = &node{name: name, cfg: n, address: address, host: host, memory: unreachableCacheTime, readOnly: cfg.Access.ReadOnly}
	}
	return p, wrong.join(len(cfg.Nodes))
}

// Close closes all connections and cancels all calls. Processes on the machines keep running.
func (p *Platform) Close() error {
	var wg sync.WaitGroup
	all := make([]error, len(p.nodes))
	for i, name := range p.names() {
		wg.Go(func() { all[i] = p.nodes[name].close() })
	}
	wg.Wait()
	return errors.Join(all...)
}

// Node implements platform.Platform.
func (p *Platform) Node(name string) platform.Communicator {
	if n, ok := p.nodes[name]; ok {
		return n
	}
	return missingNode{name}
}

// Shell opens a person's session on a node's machine. LogIn must have succeeded.
func (p *Platform) Shell(ctx context.Context, name string, s sshhost.Shell) error {
	n, ok := p.nodes[name]
	if !ok {
		return nodeError{name, errNoMachine}
	}
	return n.host.Shell(ctx, s)
}

// LogIn connects to a node's machine, without waiting for a boot.
func (p *Platform) LogIn(ctx context.Context, name string) error {
	n, ok := p.nodes[name]
	if !ok {
		return nodeError{name, errNoMachine}
	}
	return n.try(ctx)
}

// Expect implements platform.Expecter.
func (p *Platform) Expect(id string) {
	for _, n := range p.nodes {
		n.mu.Lock()
		n.mu.expected = id
		n.mu.Unlock()
	}
}

// Adopt implements platform.Platform. It tries every machine once. If the reachable machines name no cluster, it waits
// for the others for up to the boot timeout.
func (p *Platform) Adopt(ctx context.Context) (name, id string, ok bool, err error) {
	all := p.identifyAll(ctx, p.names(), (*node).try)
	cluster, ok, err := all.owningCluster()
	if errors.Is(err, errOwnerUnknown) && len(all.waitFor()) > 0 {
		maps.Copy(all, p.identifyAll(ctx, all.waitFor(), (*node).wait))
		cluster, ok, err = all.owningCluster()
	}
	return cluster.Name, cluster.ID, ok, err
}

// Observe implements platform.Platform. It reports the most recently requested disks. A machine that is unreachable or
// has lost its record is listed without disks.
func (p *Platform) Observe(ctx context.Context) (map[string]platform.Machine, error) {
	return p.ObserveExcept(ctx, nil)
}

// ObserveExcept is like Observe, but neither contacts nor lists the named nodes.
func (p *Platform) ObserveExcept(ctx context.Context, omitted []string) (map[string]platform.Machine, error) {
	others := slices.DeleteFunc(p.names(), func(name string) bool { return slices.Contains(omitted, name) })
	all := p.identifyAll(ctx, others, (*node).try)
	_, ok, err := all.owningCluster()
	machines := map[string]platform.Machine{}
	if err != nil || !ok {
		return machines, err
	}
	for name, a := range all {
		switch {
		case a.record != nil:
			m := a.record.machine(p.nodes[name].address)
			m.Pool = a.pool
			m.Rebooted = a.rebooted
			m.RebootedUnknown = p.nodes[name].readOnly
			machines[name] = m
		case a.err != nil, a.claim() != nil:
			machines[name] = platform.Machine{Name: name, Address: p.nodes[name].address, Pool: a.pool}
		}
	}
	return machines, nil
}

// Ensure implements platform.Platform. It changes no machine unless all of them pass inspection.
func (p *Platform) Ensure(ctx context.Context, c platform.Cluster, progress func(string)) (map[string]platform.Machine, error) {
	defer p.progress.To(progress)()
	nodes, bin, err := p.resolveCluster(c)
	if err != nil {
		return nil, err
	}
	defer bin.close()
	requirements := bin.requirements()
	requirements.Free = 0 // the upload checks free space itself, if an upload is needed
	all, err := p.inspect(ctx, c, requirements)
	if err != nil {
		return nil, err
	}
	if ending := all.destroyingIDs(); len(ending) > 0 {
		for _, id := range ending {
			p.progress.Step("finishing the interrupted destruction of cluster %s", id)
			if err := p.dismantle(ctx, id); err != nil && !errors.Is(err, platform.ErrNotErased) { // the progress has named that data
				return nil, err
			}
		}
		if all, err = p.inspect(ctx, c, requirements); err != nil {
			return nil, err
		}
	}
	if recorded, _ := all.ownership(c.ID); c.Ownership == nil { // otherwise the record is lost once every machine was replaced
		c.Ownership = recorded
	}
	machines := map[string]platform.Machine{}
	var mu sync.Mutex // guards machines
	failed := p.each(ctx, names(nodes), func(n *node) error {
		asked := nodes[n.name]
		asked.Known = all[n.name].known
		m, err := n.ensure(ctx, c, asked, bin, all[n.name].record, p.nodeProgress(n))
		if err != nil {
			return n.explainLost(err)
		}
		mu.Lock()
		defer mu.Unlock()
		machines[n.name] = m
		return nil
	})
	if err := failed.join(len(nodes)); err != nil {
		return nil, err
	}
	return machines, nil
}

// resolveCluster returns c's active nodes by name, and its opened binary. Every node must have a machine.
func (p *Platform) resolveCluster(c platform.Cluster) (map[string]platform.Node, *binary, error) {
	nodes := map[string]platform.Node{}
	var wrong errs
	for _, n := range c.Active() {
		nodes[n.Name] = n
		if p.nodes[n.Name] == nil {
			wrong.add(n.Name, &problem.Cause{What: "it cannot be created", Err: errNoMachine, Next: "Specify its machine."})
		}
	}
	if err := wrong.join(len(c.Nodes)); err != nil {
		return nil, nil, err
	}
	bin, err := openBinary(c.Binary)
	return nodes, bin, err
}

// identifyAll connects to the named machines with connect and inspects them concurrently.
func (p *Platform) identifyAll(ctx context.Context, names []string, connect func(*node, context.Context) error) answers {
	all := answers{}
	var mu sync.Mutex // guards all
	_ = p.each(ctx, names, func(n *node) error {
		a := answer{createsUser: n.cfg.ForeignID != "" && !n.readOnly}
		if a.err = connect(n, ctx); a.err == nil {
			a.inspection, a.err = n.identify(ctx)
		}
		mu.Lock()
		defer mu.Unlock()
		all[n.name] = a
		return nil // the error is in a.err
	})
	return all
}

// each runs f for the named nodes concurrently and returns all errors. A failure does not cancel the other calls.
// Each call has its node reserved.
func (p *Platform) each(ctx context.Context, names []string, f func(*node) error) errs {
	results := make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			defer p.nodes[name].Reserve(ctx)()
			results[i] = f(p.nodes[name])
		})
	}
	wg.Wait()
	var failed errs
	for i, name := range names {
		failed.add(name, results[i])
	}
	return failed
}

func (p *Platform) names() []string { return names(p.nodes) }

func names[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }

// say reports the progress of one step.
type say func(format string, args ...any)

// lines reports each non-empty line of a command's output.
func (s say) lines(out []byte) {
	for line := range strings.Lines(string(out)) {
		if line = strings.TrimSpace(line); line != "" {
			s("%s", line)
		}
	}
}

// nodeProgress returns a progress function that prefixes each line with the node's name.
func (p *Platform) nodeProgress(n *node) say {
	return func(format string, args ...any) { p.progress.Step("node %s: %s", n.name, fmt.Sprintf(format, args...)) }
}
