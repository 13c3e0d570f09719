// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	sshlib "golang.org/x/crypto/ssh"
	"google.golang.org/api/option"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// guests emulates machines that only publish their host key, as Google's guest agent does.
type guests struct {
	emulator.None
	silent sync.Map // names of the instances that publish no key; "*" for all

	mu    sync.Mutex
	boots []string // node names; guarded by mu
	// served has the last reboot request of each node, as a machine records it. It is guarded by mu.
	served map[string]platform.Triggers
}

// reboot emulates a reboot over SSH.
func (g *guests) reboot(n platform.Node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n.Reboot.Due(g.served[n.Name]) {
		g.boots = append(g.boots, n.Name)
		g.served[n.Name] = n.Reboot
	}
}

// takeBoots returns the sorted nodes of all boots since the last call.
func (g *guests) takeBoots() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := slices.Sorted(slices.Values(g.boots))
	g.boots = nil
	return strings.Join(all, " ")
}

func (g *guests) Start(_ context.Context, m emulator.Machine) error {
	g.mu.Lock()
	g.boots = append(g.boots, m.Labels[model.LabelNode])
	g.mu.Unlock()
	fmt.Fprintf(m.Guest.Serial(1), "%s login: \r\n", m.Name)
	_, silent := g.silent.Load(m.Name)
	if _, all := g.silent.Load("*"); !silent && !all {
		m.Guest.SetAttribute("hostkeys", modeltest.HostKeyType, modeltest.HostKey)
	}
	return nil
}

// cloud is an emulated project.
type cloud struct {
	*emulator.Server
	t      *testing.T
	url    string
	guests *guests
	strict bool
	end    func() // the test's cleanup, which may be called early
}

// newCloud starts a strict project. The platforms that it opens use OS Login and a disk key.
func newCloud(t *testing.T, c emulator.Config) *cloud {
	t.Helper()
	out := newLenientCloud(t, emulator.Strict(c))
	out.strict = true
	return out
}

// newLenientCloud starts an established project with only the rules in c, for tests of something that the strict project forbids.
func newLenientCloud(t *testing.T, c emulator.Config) *cloud {
	t.Helper()
	return startCloud(t, emulator.Established(c))
}

// startCloud starts the project c. Its cleanup fails the test if a call violated Google's discovery document.
func startCloud(t *testing.T, c emulator.Config) *cloud {
	t.Helper()
	out := &cloud{t: t, guests: &guests{served: map[string]platform.Triggers{}}}
	c.Machines, c.ServiceAccounts = out.guests, []string{"node@holdfast-test.iam.gserviceaccount.com", "other@holdfast-test.iam.gserviceaccount.com"}
	s, err := emulator.New(c)
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(s)
	out.Server, out.url = s, web.URL
	out.end = sync.OnceFunc(func() {
		s.Close()
		web.CloseClientConnections()
		web.Close()
		for _, call := range s.Violations() {
			t.Errorf("%s %s violates Google's document: %v", call.Method, call.Path, call.Violations)
		}
	})
	t.Cleanup(out.end)
	return out
}

// reached is a stub for package ssh, because these tests do not cover the work on machines.
type reached struct {
	nodes  map[string]ssh.Node
	guests *guests
	asked  func(platform.Cluster) // called by Ensure
	failed error                  // returned by Ensure; Observe then reports no disks
	agent  string                 // the address at which the agent of every node listens; "" if they do not respond
}

// agentAt is a communicator that reaches only an agent.
type agentAt struct {
	platform.Communicator
	address string
}

func (a agentAt) DialAgent(ctx context.Context) (net.Conn, error) {
	if a.address == "" {
		return nil, net.ErrClosed
	}
	return new(net.Dialer).DialContext(ctx, "tcp", a.address)
}

func (m *reached) Remove(context.Context, string, string, string, func(string)) error { return nil }

func (m *reached) Preflight(context.Context, platform.Cluster) error { return nil }

func (m *reached) Ensure(_ context.Context, c platform.Cluster, _ func(string)) (map[string]platform.Machine, error) {
	if m.asked != nil {
		m.asked(c)
	}
	if m.failed != nil {
		return nil, m.failed
	}
	out, err := m.Observe(context.Background())
	for _, n := range c.Nodes {
		if _, ok := m.nodes[n.Name]; !ok {
			return nil, fmt.Errorf("node %s has no machine", n.Name)
		}
	}
	return out, err
}

func (m *reached) Observe(context.Context) (map[string]platform.Machine, error) {
	out := map[string]platform.Machine{}
	for name, n := range m.nodes {
		one := platform.Machine{Name: name, Address: n.ClusterAddress, Stores: []platform.Directory{{Path: "/srv/holdfast/data1/store"}}}
		if m.failed != nil {
			one.Stores = nil
		}
		out[name] = one
	}
	return out, nil
}

func (m *reached) Ownership(context.Context, string) (*platform.Ownership, error) { return nil, nil }

func (m *reached) SetOwnership(context.Context, string, platform.Ownership) error { return nil }

func (m *reached) Adopt(context.Context) (string, string, bool, error) { return "", "", false, nil }

func (m *reached) Node(string) platform.Communicator { return agentAt{address: m.agent} }

func (m *reached) Destroy(context.Context, string, func(string)) error { return nil }

func (m *reached) Stops(context.Context, platform.Cluster, func(string)) ([]platform.Stop, error) {
	return nil, nil
}

// rebooted is what the stub reports after a reboot, before the platform has recorded it.
const rebooted = "it has rebooted"

func (m *reached) Stop(_ context.Context, c platform.Cluster, _ string, progress func(string)) error {
	m.guests.reboot(c.Nodes[0])
	progress(rebooted)
	return nil
}

func (m *reached) ObserveExcept(ctx context.Context, omitted []string) (map[string]platform.Machine, error) {
	all, err := m.Observe(ctx)
	for _, name := range omitted {
		delete(all, name)
	}
	return all, err
}

func (m *reached) Close() error { return nil }

// open returns a platform for the project, with the changes applied to the test configuration.
func (c *cloud) open(changes ...func(*model.Config)) *Platform {
	c.t.Helper()
	return c.openWith(&reached{}, changes...)
}

func (c *cloud) openWith(on *reached, changes ...func(*model.Config)) *Platform {
	c.t.Helper()
	cfg := modeltest.Config()
	cfg.API, cfg.Access.Key = model.API{Endpoint: c.url, RetryFor: 10 * time.Second}, sshhost.Key{PEM: privateKey()}
	own, err := cfg.Access.Key.Public()
	if err != nil {
		c.t.Fatal(err)
	}
	cfg.PublicKey = own + " ops@desk"
	if c.strict {
		cfg.OSLogin, cfg.KMSKey = true, emulator.Key
	}
	for _, change := range changes {
		change(&cfg)
	}
	cfg.Connect = func(s ssh.Config) (model.Connected, error) {
		return &reached{nodes: s.Nodes, guests: c.guests, asked: on.asked, failed: on.failed, agent: on.agent}, nil
	}
	if cfg.Announce == nil {
		cfg.Announce = c.announce
	}
	if cfg.CheckLogin == nil {
		cfg.CheckLogin = c.checkLogin
	}
	p, err := New(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	p.client.InitialBackoff = time.Millisecond
	c.t.Cleanup(func() { _ = p.Close() })
	return p
}

// announce is a stub for ssh.AnnounceHostKeys.
func (c *cloud) announce(_ context.Context, n ssh.Node, _ ssh.Access, marker string) error {
	_, silent := c.guests.silent.Load(n.Instance.Name)
	guest := c.Guest(n.Instance.Zone, n.Instance.Name)
	if _, all := c.guests.silent.Load("*"); silent || all || guest == nil {
		return sshhost.ErrUnreachable
	}
	_, err := fmt.Fprintf(guest.Serial(ssh.AnnouncePort), "%s %s %s\r\n%[1]s end\r\n", marker, modeltest.HostKeyType, modeltest.HostKey)
	return err
}

// checkLogin is a stub for ssh.CheckLogin that accepts every login, unless the guest is silent.
func (c *cloud) checkLogin(_ context.Context, n ssh.Node, _ ssh.Access, _ ssh.LoginTest) error {
	if _, silent := c.guests.silent.Load(n.Instance.Name); silent {
		return sshhost.ErrUnreachable
	}
	return nil
}

// privateKey returns the SSH key for logging in to machines, in PEM form.
var privateKey = sync.OnceValue(func() []byte {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		panic(err)
	}
	block, err := sshlib.MarshalPrivateKey(private, "")
	if err != nil {
		panic(err)
	}
	return pem.EncodeToMemory(block)
})

func (c *cloud) ensure(p *Platform, cl platform.Cluster) map[string]platform.Machine {
	c.t.Helper()
	got, err := ensureAll(c.t.Context(), p, cl, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	return got
}

// ensureAll applies all changes to cl, including those that stop machines. If may is not nil, it is called before each
// stop, and can abort the run.
func ensureAll(ctx context.Context, p *Platform, cl platform.Cluster, may func(platform.Stop) error) (map[string]platform.Machine, error) {
	for {
		left, err := p.Stops(ctx, cl, nil)
		if err != nil {
			return nil, err
		}
		if len(left) == 0 {
			machines, err := p.Ensure(ctx, cl, nil)
			if err != nil {
				return machines, err
			}
			return machines, p.Narrow(ctx, cl, nil)
		}
		if may != nil {
			if err := may(left[0]); err != nil {
				return nil, err
			}
		}
		if err := p.Stop(ctx, cl, left[0].Node, nil); err != nil {
			return nil, err
		}
	}
}

// settled fails the test if any work is pending.
func (c *cloud) settled(p *Platform, cl platform.Cluster) {
	c.t.Helper()
	pending, err := p.Pending(c.t.Context(), cl)
	if err != nil || len(pending) > 0 {
		c.t.Errorf("still to do: %v; %v", pending, err)
	}
}

// project returns all resources in the project, regardless of their owner.
func (c *cloud) project() model.Observed {
	c.t.Helper()
	p := c.open()
	l, err := p.client.List(c.t.Context(), "")
	if err != nil {
		c.t.Fatal(err)
	}
	f, err := p.client.ListFirewalls(c.t.Context(), modeltest.Project, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	addresses, _, err := p.client.ListAddresses(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return model.Observed{Instances: l.Instances, Disks: l.Disks, Firewalls: f, Reserved: addresses}
}

// summary describes the resources, one per line.
func summary(o model.Observed) []string {
	var out []string
	for _, f := range o.Firewalls {
		out = append(out, fmt.Sprintf("firewall %s: %s", f.Name, traffic(f)))
	}
	for _, d := range o.Disks {
		user := d.User
		if user == "" {
			user = "nobody"
		}
		out = append(out, fmt.Sprintf("disk %s/%s: %s of node %s, %s, with %s", d.Zone, d.Name, d.Role(), d.Node(), model.KindText(d.Kind, d.SizeGB), user))
	}
	for _, i := range o.Instances {
		var disks []string
		for _, a := range i.Disks {
			mark := ""
			if a.AutoDelete {
				mark = "!"
			}
			disks = append(disks, a.Device+mark)
		}
		out = append(out, fmt.Sprintf("instance %s/%s: node %s, %s, %s, disks %s", i.Zone, i.Name, i.Node(), i.MachineType, i.Status, strings.Join(disks, " ")))
	}
	for _, a := range o.Reserved {
		out = append(out, fmt.Sprintf("address %s/%s: of node %s in %s", a.Region, a.Name, a.Node, a.Zone))
	}
	return out
}

// google makes changes outside Terraform, through the platform's client or through Google's own.
type google struct {
	*compute.Client
	instances   *computeapi.InstancesClient
	disks       *computeapi.DisksClient
	firewalls   *computeapi.FirewallsClient
	groups      *computeapi.InstanceGroupsClient
	images      *computeapi.ImagesClient
	subnetworks *computeapi.SubnetworksClient
}

func (c *cloud) google() *google {
	c.t.Helper()
	return &google{
		Client:    c.open(func(cfg *model.Config) { cfg.API.Endpoint += emulator.AdminPath }).client,
		instances: dial(c, computeapi.NewInstancesRESTClient), disks: dial(c, computeapi.NewDisksRESTClient),
		firewalls: dial(c, computeapi.NewFirewallsRESTClient), groups: dial(c, computeapi.NewInstanceGroupsRESTClient),
		images: dial(c, computeapi.NewImagesRESTClient), subnetworks: dial(c, computeapi.NewSubnetworksRESTClient),
	}
}

// dial connects one of Google's clients to the emulator.
func dial[C any](c *cloud, open func(context.Context, ...option.ClientOption) (C, error)) C {
	c.t.Helper()
	api, err := open(c.t.Context(), option.WithEndpoint(c.url+emulator.AdminPath), option.WithHTTPClient(&http.Client{}))
	if err != nil {
		c.t.Fatal(err)
	}
	return api
}

// removeDisk deletes a disk without any evidence.
func (g *google) removeDisk(ctx context.Context, zone, name string) error {
	return g.Mutate(ctx, "disks.delete", name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.disks.Delete(ctx, &computepb.DeleteDiskRequest{Project: modeltest.Project, Zone: zone, Disk: name, RequestId: id})
	})
}

func (c *cloud) outOfBand(call string, begin func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error)) {
	c.t.Helper()
	g := c.google()
	if err := g.Mutate(c.t.Context(), call, "", func(ctx context.Context, id *string) (*computeapi.Operation, error) { return begin(g, ctx, id) }); err != nil {
		c.t.Fatal(err)
	}
}

// sortedKeys returns the sorted keys of m.
func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// traffic describes what a rule allows.
func traffic(f model.Firewall) string {
	s := strings.Join(f.Ports, ",")
	if len(f.Ranges) > 0 {
		s += " from " + strings.Join(f.Ranges, ",")
	}
	return s
}
