// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hostkeys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Platform manages a cluster on Compute Engine. It is safe for concurrent use.
type Platform struct {
	*site
	cfg         model.Config
	hasMachines bool // cfg.Machines is set
	progress    *platform.Progress
}

// site is the state shared by all Platforms for one location.
type site struct {
	client    *compute.Client
	published *hostkeys.Reader
	tunnels   *sshhost.Tunnels
	wide      atomic.Bool // an observation has shown work for Narrow
	started   sync.Map    // the nodes whose machines were started or resumed
	// usesChanged is set once a retired image may have lost its last use, until collectImages has checked.
	usesChanged atomic.Bool

	lookupMu   sync.Mutex // held during a machine lookup, so that concurrent callers share its result
	lastLookup time.Time  // time of the last lookup; guarded by lookupMu

	mu struct {
		sync.Mutex
		closed    bool
		overrides map[string][]string // configured host keys by node, from the latest call of For
		// way is the connection to the machines in wayConfig, which holds the addresses and host keys that were known
		// when way was created.
		way       model.Connected
		wayConfig map[string]ssh.Node
		old       []io.Closer // replaced connections, which may be in use until Close
	}
}

var (
	_ platform.Planner  = (*Platform)(nil)
	_ platform.Stopper  = (*Platform)(nil)
	_ platform.Cleaner  = (*Platform)(nil)
	_ platform.Narrower = (*Platform)(nil)
	_ platform.Placer   = (*Platform)(nil)
	_ platform.Resumer  = (*Platform)(nil)

	_ platform.ConnectionLimiter = (*Platform)(nil)
)

// New returns a platform for cfg. It makes no API call.
func New(cfg model.Config) (*Platform, error) {
	if err := cfg.WithDefaults().Validate(); err != nil {
		return nil, err
	}
	p, err := Open(cfg.Place)
	if err != nil {
		return nil, err
	}
	return p.For(cfg.Machines)
}

// Open returns a platform that can observe and destroy the cluster at a location. Other operations need the machine
// configuration; see For. It makes no API call.
func Open(at model.Place) (*Platform, error) {
	cfg := model.Config{Place: at}.WithDefaults()
	if err := cfg.Place.Validate(); err != nil {
		return nil, err
	}
	s := &site{client: compute.New(cfg), tunnels: sshhost.NewTunnels(model.MaxTunnels)}
	s.published, s.mu.overrides = hostkeys.NewReader(s.client), map[string][]string{}
	return &Platform{site: s, cfg: cfg, progress: &platform.Progress{}}, nil
}

// For returns a platform for the same location with the machine configuration m. Both platforms share connections and
// cached host keys, and closing either closes both.
func (p *Platform) For(m model.Machines) (*Platform, error) {
	cfg := model.Config{Place: p.cfg.Place, Machines: m}.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	p.overrideHostKeys(cfg.Nodes)
	return &Platform{site: p.site, cfg: cfg, hasMachines: true, progress: &platform.Progress{}}, nil
}

// Close closes all connections. Processes on the machines keep running.
func (p *Platform) Close() error {
	p.mu.Lock()
	all := p.mu.old
	if p.mu.way != nil {
		all = append(all, p.mu.way)
	}
	p.mu.old, p.mu.way, p.mu.closed = nil, nil, true
	p.mu.Unlock()
	p.client.Close()
	var errs []error
	for _, c := range all {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// Adopt implements platform.Platform. A cluster's location is its project and name.
func (p *Platform) Adopt(ctx context.Context) (name, id string, ok bool, err error) {
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return "", "", false, compute.WithAdvice("the project cannot be inspected", err)
	}
	id, err = model.ClusterID(p.cfg.Cluster, have)
	if err != nil || id == "" {
		return "", "", false, err
	}
	return p.cfg.Cluster, id, !have.Destroying(), nil
}

// Pending implements platform.Planner. It excludes the work on the machines, which their agents report.
func (p *Platform) Pending(ctx context.Context, c platform.Cluster) (platform.Pending, error) {
	p, err := p.located(ctx, c)
	if err != nil {
		return nil, err
	}
	network, err := p.network(ctx, c)
	if err != nil {
		return nil, compute.WithAdvice("the network is not known", err)
	}
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return nil, compute.WithAdvice("the project cannot be inspected", err)
	}
	want := p.cfg.Want(c, network)
	todo, err := model.PlanFor(want, have.AfterPools(c.Name))
	if errors.Is(err, model.ErrPartlyDestroyed) {
		return platform.Pending{"": {{Text: "finish destroying cluster " + strings.Join(have.DestroyingIDs(), ", ") + ", and create it again", Irreversible: true}}}, nil
	}
	if errors.Is(err, model.ErrDiskLost) && !have.Of(c.ID).HasData() { // explain why restore_from does not apply
		if _, doubt := p.Loss(ctx, c.ID); doubt != nil {
			return nil, doubt
		}
	}
	if err == nil {
		err = p.checkFeasible(ctx, c, todo, have)
	}
	if err == nil {
		err = model.HiddenError(have.Of(c.ID).Hidden(want))
	}
	return todo.Pending(c.Name), err
}

// Ensure implements platform.Platform. It reconciles machines and disks, and then sets up the machines.
func (p *Platform) Ensure(ctx context.Context, c platform.Cluster, progress func(string)) (map[string]platform.Machine, error) {
	defer p.progress.To(progress)()
	p, err := p.located(ctx, c)
	if err != nil {
		return nil, err
	}
	have, left, err := p.ensure(ctx, c)
	if err != nil {
		return nil, err
	}
	if len(left.Logins) > 0 {
		if err := p.changeLogins(ctx, c, model.Plan{Logins: left.Logins}, have); err != nil {
			return nil, err
		}
		if have, _, err = p.ensure(ctx, c); err != nil { // observe the new logins
			return nil, err
		}
	}
	machines, err := p.onMachines(ctx, c, have, progress)
	if neverSetUp(have.Instances) {
		err = model.WithOtherWays(err)
	}
	return machines, p.cfg.WithSudoAdvice(err)
}

// Stops implements platform.Stopper.
func (p *Platform) Stops(ctx context.Context, c platform.Cluster, progress func(string)) ([]platform.Stop, error) {
	defer p.progress.To(progress)()
	p, err := p.located(ctx, c)
	if err != nil {
		return nil, err
	}
	have, left, err := p.ensure(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := p.checkFeasible(ctx, c, model.Plan{Serial: left.Serial}, have); err != nil {
		return nil, err
	}
	if err := p.permitted(ctx, model.Plan{Serial: left.Serial}.Actions()); err != nil { // before a node is drained or its engine is stopped
		return nil, err
	}
	if len(left.Serial) > 0 { // a reboot needs a login that works, and a new machine gets the wanted one
		if err := p.changeLogins(ctx, c, left, have); err != nil {
			return nil, err
		}
	}
	var all []platform.Stop
	for _, t := range left.Serial {
		s := platform.Stop{Node: t.Node, Changes: t.Lines(), Replaces: t.Replaces(), Reboots: t.Reboots}
		_, started := p.started.Load(t.Node)
		s.MayRevive = !started
		if i := slices.IndexFunc(have.Instances, func(i model.Instance) bool { return i.Node() == t.Node }); i >= 0 {
			s.Address = have.Instances[i].Address
		}
		all = append(all, s)
	}
	return all, nil
}

// Stop implements platform.Stopper.
func (p *Platform) Stop(ctx context.Context, c platform.Cluster, node string, progress func(string)) error {
	defer p.progress.To(progress)()
	p, err := p.located(ctx, c)
	if err != nil {
		return err
	}
	of := func(tasks []model.Task) []model.Task {
		return slices.DeleteFunc(slices.Clone(tasks), func(t model.Task) bool { return t.Node != node })
	}
	var have model.Observed
	otherChanges := false
	return p.plan(ctx, c, func(todo model.Plan) model.Plan {
		serial := of(todo.Serial)
		otherChanges = otherChanges || (len(serial) > 0 && !serial[0].Reboots)
		if otherChanges { // the reboot is a stop of its own
			serial = slices.DeleteFunc(serial, func(t model.Task) bool { return t.Reboots })
		}
		if first := of(todo.Parallel); len(first) > 0 {
			return model.Plan{Parallel: first}
		}
		return model.Plan{Parallel: serial}
	}, &have)
}

// Clean implements platform.Cleaner.
func (p *Platform) Clean(ctx context.Context, c platform.Cluster, progress func(string)) error {
	defer p.progress.To(progress)()
	p, err := p.located(ctx, c)
	if err != nil {
		return err
	}
	needed := func(a model.Action) bool { return a.Disk.User != "" || !a.Evidence.OnLocalSSD } // the disk's machine has not been replaced yet
	return p.plan(ctx, c, func(todo model.Plan) model.Plan {
		var free model.Plan
		for _, t := range todo.Late {
			now := model.Task{Node: t.Node}
			for _, stage := range t.Stages {
				now.Then(slices.DeleteFunc(slices.Clone(stage), needed)...)
			}
			if len(now.Stages) > 0 {
				free.Parallel = append(free.Parallel, now)
			}
		}
		return free
	}, new(model.Observed))
}

// Narrow implements platform.Narrower. Retired images are among the shared resources.
func (p *Platform) Narrow(ctx context.Context, c platform.Cluster, progress func(string)) error {
	defer p.progress.To(progress)()
	p.collectImages(ctx)
	if !p.wide.Load() {
		return nil
	}
	p, err := p.located(ctx, c)
	if err != nil {
		return err
	}
	network, err := p.network(ctx, c)
	if err != nil {
		return compute.WithAdvice("the network is not known", err)
	}
	want := p.cfg.Want(c, network)
	_, err = p.converge(ctx, c.ID, func(have model.Observed) (model.Plan, error) {
		todo := model.Narrowing(want, have)
		todo.Parallel = slices.DeleteFunc(todo.Parallel, func(t model.Task) bool { return c.Skips(t.Node) })
		return todo, nil
	})
	return err
}

// NarrowAfterPool implements platform.Narrower.
func (p *Platform) NarrowAfterPool(ctx context.Context, id string, progress func(string)) error {
	defer p.progress.To(progress)()
	p.usesChanged.Store(false) // a pool that replaces this one may need the image of the removed machines
	_, err := p.converge(ctx, id, func(have model.Observed) (model.Plan, error) {
		return model.NarrowingAfterPool(have.Of(id))
	})
	return err
}

// NeedsAccount implements platform.Narrower. Firewall rules are global, so it works while a zone is down.
func (p *Platform) NeedsAccount(ctx context.Context, id string) (bool, error) {
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return false, compute.WithAdvice("the project cannot be inspected", err)
	}
	return slices.ContainsFunc(have.Of(id).Firewalls, func(f model.Firewall) bool { return len(f.TargetAccounts) > 0 }), nil
}

// finishDestroy completes any interrupted destroy of a cluster with this name.
func (p *Platform) finishDestroy(ctx context.Context) error {
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return compute.WithAdvice("the project cannot be inspected", err)
	}
	for _, id := range have.DestroyingIDs() {
		p.progress.Step("finishing the interrupted destruction of cluster %s", id)
		if err := p.destroy(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// located validates c and returns a platform in whose configuration every node has a zone, and every value is resolved.
func (p *Platform) located(ctx context.Context, c platform.Cluster) (*Platform, error) {
	if err := p.checkCluster(c); err != nil {
		return nil, err
	}
	at, _, err := p.placed(ctx, c)
	if err != nil {
		return nil, err
	}
	return at.resolved(ctx)
}

// checkCluster checks that c matches the platform's configuration: it must have the same name, and a machine for every node.
func (p *Platform) checkCluster(c platform.Cluster) error {
	var all model.Problems
	if !p.hasMachines {
		return &problem.Cause{What: "cluster " + c.Name + " cannot be created", Err: errNoMachineConfig, Next: "Open the platform with the cluster's machines."}
	}
	if c.Name != p.cfg.Cluster {
		all.Add(&problem.Cause{What: "cluster " + c.Name + " cannot be created", Err: fmt.Errorf("%w: %s", errElsewhere, p.cfg.Cluster), Next: "Use the name that the platform was opened with."})
	}
	for _, n := range c.Nodes {
		if _, ok := p.cfg.Nodes[n.Name]; !ok {
			all.Add(platform.NodeError{Node: n.Name, Err: &problem.Cause{What: "it cannot be created", Err: errNoMachine, Next: "Specify its zone."}})
		}
	}
	all = append(all, p.cfg.CheckSSDs(c)...)
	return all.Join("not all nodes can be created")
}

var (
	errNoMachine       = errors.New("no machine is configured for it")
	errElsewhere       = errors.New("the location belongs to another cluster")
	errNoMachineConfig = errors.New("its machines were not specified")
)

func named(c platform.Cluster, node string) bool {
	return slices.ContainsFunc(c.Nodes, func(n platform.Node) bool { return n.Name == node })
}

// onGCE returns c with the device of each disk filled in. Persistent disks are identified by their device name, and
// local SSDs by their number.
func (p *Platform) onGCE(c platform.Cluster) platform.Cluster {
	device := func(role string) platform.Device {
		return platform.Device{Match: agentapi.DiskMatch{ByID: "google-" + role}}
	}
	c.Ownership = nil // ownership is recorded in the disk labels
	nodes := slices.Clone(c.Nodes)
	for i := range nodes {
		nodes[i].Reboot = platform.Triggers{} // recorded in the metadata
		nodes[i].Stores = nil
		for s := range c.Stores {
			d := device(model.DataRole(s))
			if p.cfg.Nodes[nodes[i].Name].Local() {
				d = platform.Device{Match: agentapi.DiskMatch{ByID: fmt.Sprintf("google-local-nvme-ssd-%d", s)}, LocalSSD: true}
			}
			nodes[i].Stores = append(nodes[i].Stores, d)
		}
		nodes[i].SideDisk = device(model.SideRole)
	}
	c.Nodes = nodes
	return c
}

// Observe implements platform.Platform. A machine that does not run, or that cannot be reached, is
// listed without disks. While the other machines respond, it does not log in to those of pools, whose labels have all
// that it would learn.
func (p *Platform) Observe(ctx context.Context) (map[string]platform.Machine, error) {
	return p.observe(ctx, true)
}

// ObserveServers is like Observe, but logs in to no client node.
func (p *Platform) ObserveServers(ctx context.Context) (map[string]platform.Machine, error) {
	return p.observe(ctx, false)
}

func (p *Platform) observe(ctx context.Context, clients bool) (map[string]platform.Machine, error) {
	machines := map[string]platform.Machine{}
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return machines, compute.WithAdvice("the project cannot be inspected", err)
	}
	id, err := model.ClusterID(p.cfg.Cluster, have)
	if err != nil || id == "" || have.Destroying() {
		return machines, err
	}
	have = have.Of(id)
	for _, a := range have.Reserved {
		if slices.Contains(have.Unresponsive, a.Zone) { // the machine may still be running
			machines[a.Node] = platform.Machine{Name: a.Node, Address: a.IP, Zone: a.Zone}
		}
	}
	for _, i := range have.Instances {
		machines[i.Node()] = platform.Machine{Name: i.Node(), Address: i.Address, Zone: i.Zone, Pool: i.Labels[model.LabelPool]}
	}
	keys, err := p.hostKeys(ctx, have.Instances, false)
	if err != nil {
		return machines, err
	}
	way, err := p.reach(have.Instances, keys)
	if err != nil || way == nil {
		return machines, err
	}
	var omitted []string
	for _, i := range have.Instances {
		if i.Client() && (!clients || i.Labels[model.LabelPool] != "") {
			omitted = append(omitted, i.Node())
		}
	}
	on, err := way.ObserveExcept(ctx, omitted)
	if err != nil && clients && len(omitted) > 0 { // a pool can be observed while no server responds
		on, err = way.Observe(ctx)
	}
	for name, m := range on {
		m.Zone = machines[name].Zone
		machines[name] = m
	}
	return machines, err
}

// reach returns a platform for the running machines whose host keys are known, or nil if no machine qualifies.
func (p *Platform) reach(instances []model.Instance, keys map[string][]string) (model.Connected, error) {
	nodes := map[string]ssh.Node{}
	for _, i := range instances {
		if i.Status == "RUNNING" && len(keys[i.Node()]) > 0 {
			nodes[i.Node()] = p.verifiedNode(i, keys[i.Node()])
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.mu.closed:
		return nil, compute.ErrClosed
	case len(nodes) == 0:
		return nil, nil
	case p.mu.way != nil && maps.EqualFunc(nodes, p.mu.wayConfig, sameSSHNode):
		return p.mu.way, nil
	}
	way, err := p.cfg.Connect(ssh.Config{Nodes: nodes, Access: p.cfg.Access, Replaceable: true})
	if err != nil {
		return nil, err
	}
	if p.mu.way != nil {
		p.mu.old = append(p.mu.old, p.mu.way)
	}
	p.mu.way, p.mu.wayConfig = way, nodes
	return way, nil
}

func sameSSHNode(a, b ssh.Node) bool {
	return a.User == b.User && a.Instance == b.Instance && a.Address == b.Address && a.ClusterAddress == b.ClusterAddress &&
		a.Route.Name == b.Route.Name && slices.Equal(a.HostKeys, b.HostKeys)
}

// Destroy implements platform.Platform. Deleting the machines also stops their engines and agents. Their image stays, because
// the cluster that replaces this one may need it.
func (p *Platform) Destroy(ctx context.Context, id string, progress func(string)) error {
	defer p.progress.To(progress)()
	return p.destroy(ctx, id)
}

// Remove implements platform.Platform.
func (p *Platform) Remove(ctx context.Context, id, pool, node string, progress func(string)) error {
	defer p.progress.To(progress)()
	return p.remove(ctx, id, pool, node)
}

// Find returns the cluster at the platform's location, or nil if it does not exist or is partially destroyed.
// If nodes are named, it ignores the machines and disks of the others.
func (p *Platform) Find(ctx context.Context, nodes ...string) (*model.Found, error) {
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return nil, compute.WithAdvice("the project cannot be inspected", err)
	}
	id, err := model.ClusterID(p.cfg.Cluster, have)
	if err != nil || id == "" || have.Destroying() {
		return nil, err
	}
	if err := have.Of(id).CheckComplete("not all resources can be read"); err != nil {
		return nil, err
	}
	have = have.Of(id)
	if len(nodes) > 0 {
		have.Instances = slices.DeleteFunc(have.Instances, func(i model.Instance) bool { return !slices.Contains(nodes, i.Node()) })
		have.Disks = slices.DeleteFunc(have.Disks, func(d model.Disk) bool { return !slices.Contains(nodes, d.Node()) })
	}
	f := model.Reconstruct(p.cfg, id, have)
	return &f, nil
}

// Ownership implements platform.Platform.
func (p *Platform) Ownership(ctx context.Context, id string) (*platform.Ownership, error) {
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return nil, compute.WithAdvice("the project cannot be inspected", err)
	}
	if have = have.Of(id); have.Destroying() {
		return nil, nil // a partly destroyed cluster has no owner
	}
	if len(have.Disks) == 0 && len(have.Firewalls) > 0 { // an interrupted apply left only rules, or the disks are in an unresponsive zone
		if err := have.CheckComplete("the cluster's owner cannot be determined"); err != nil {
			return nil, err
		}
	}
	return have.Ownership(), nil
}

// SetOwnership implements platform.Platform.
func (p *Platform) SetOwnership(ctx context.Context, id string, h platform.Ownership) error {
	_, err := p.converge(ctx, id, func(have model.Observed) (model.Plan, error) {
		return model.LabelAllDisks(have.Of(id), model.LabelOwnership, model.OwnershipLabel(&h)), nil
	})
	return err
}

// Owners implements platform.Labeler.
func (p *Platform) Owners(ctx context.Context, id string) (map[string]platform.Owner, error) {
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return nil, compute.WithAdvice("the project cannot be inspected", err)
	}
	return have.Of(id).Owners(), nil
}
