// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// These describe the operator, who works on a laptop outside the network.
const (
	laptop      = "203.0.113.7"
	osLoginUser = "sa_1" // the only one with an OS Login profile
	othersKey   = modeltest.HostKeyType + " " + modeltest.HostKey
)

// withGcloud adds a program named gcloud to PATH.
func withGcloud(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "gcloud"), nil, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
}

// doorman decides about logins from the laptop as the network and the guest agent would, without the planner's functions.
type doorman struct {
	*cloud
	api *compute.Client
	own string // the provider's public key
	// projectUser has that key in the project's metadata.
	projectUser string
	// proxy is the provider's proxy command, which leads through IAP.
	proxy sshhost.ProxyCommand
}

func (d doorman) admit(ctx context.Context, n ssh.Node, a ssh.Access, test ssh.LoginTest) error {
	i, err := d.api.GetInstance(ctx, n.Instance.Zone, n.Instance.Name)
	if err != nil {
		return err
	}
	source := laptop
	if len(n.Route.Proxy) > 0 {
		source = "35.235.240.1"
	}
	_, hangs := d.guests.silent.Load(i.Name)
	routed := source != laptop || n.Address == i.External
	if hangs || !routed || !d.Reaches(source, i.Name, "tcp", 22) {
		return sshhost.ErrUnreachable
	}
	if _, err := a.Key.Public(); err != nil {
		return err
	}
	admitted := n.User == osLoginUser
	if i.Metadata["enable-oslogin"] != "TRUE" {
		byProject := n.User == d.projectUser && i.Metadata["block-project-ssh-keys"] != "TRUE"
		admitted = byProject || strings.Contains("\n"+i.Metadata["ssh-keys"], "\n"+n.User+":"+d.own)
	}
	if !admitted {
		return sshhost.ErrAuth
	}
	if test.CheckSource != nil {
		return test.CheckSource(netip.MustParseAddr(source))
	}
	return nil
}

// lockedOut returns the machines that refuse a provider which knows only their location.
func (d doorman) lockedOut() (names []string) {
	p := d.unconfigured()
	p.cfg.Access.Proxy = d.proxy
	for _, i := range d.project().Instances {
		if d.admit(d.t.Context(), p.sshNode(i), ssh.Access{Key: sshhost.Key{PEM: privateKey()}}, ssh.LoginTest{}) != nil {
			names = append(names, i.Name)
		}
	}
	return names
}

// login is the part of a configuration that decides about logins.
type login struct {
	via                      machines.Via
	external, osLogin, block bool
	user, keys               string
	// These triggers stop the machines in the same apply.
	reboot, recreate string
}

func (d doorman) open(l login) *Platform {
	return d.cloud.open(func(c *model.Config) {
		c.SSHVia, c.External, c.OSLogin, c.BlockProjectKeys, c.User, c.PublicKey = l.via, l.external, l.osLogin, &l.block, l.user, l.keys
		c.Image = "projects/debian-cloud/global/images/family/debian-12"
		c.CheckLogin = d.admit
		c.Access.Proxy = d.proxy
		for name, n := range c.Nodes {
			n.RecreateTrigger = l.recreate
			c.Nodes[name] = n
		}
	})
}

// cluster returns two nodes with the login's reboot trigger.
func (l login) cluster() platform.Cluster {
	cl := modeltest.Cluster("a", "b")
	for i := range cl.Nodes {
		cl.Nodes[i].Reboot.Cluster = platform.TriggerOf(l.reboot)
	}
	return cl
}

func newDoorman(t *testing.T) doorman {
	t.Helper()
	withGcloud(t)
	c := newLenientCloud(t, emulator.Config{})
	own, err := sshhost.Key{PEM: privateKey()}.Public()
	if err != nil {
		t.Fatal(err)
	}
	c.AddProjectMetadata("ssh-keys", "admin:"+own)
	return doorman{cloud: c, api: c.google().Client, own: own, projectUser: "admin"}
}

// TestNoLoginLocksOut applies random logins, many of which cannot work, and skips the plan that would refuse some of them. Some
// come with a reboot or a replacement. The provider can always log in afterwards, a login that works is applied completely, and
// no machine is ever stopped.
func TestNoLoginLocksOut(t *testing.T) {
	const seeds, steps = 4, 20
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			d := newDoorman(t)
			if seed%2 == 1 {
				d.proxy = sshhost.ProxyCommand{"left-over"}
			}
			now := login{via: machines.ViaIAP, user: "ops", block: true}
			d.ensure(d.open(now), now.cluster())
			applied, refused := 0, 0
			for step := range steps {
				next := now
				for range 1 + r.IntN(3) {
					pick(r,
						func() { next.via = pick(r, "", machines.ViaIAP, machines.ViaExternal, machines.ViaInternal) },
						func() { next.external = !next.external },
						func() { next.osLogin, next.user = !next.osLogin, pick(r, next.user, osLoginUser) },
						func() { next.block = !next.block },
						func() { next.user = pick(r, "ops", "admin", osLoginUser) },
						func() { next.keys = pick(r, "", d.own, othersKey, othersKey+"\n"+d.own+" renamed") },
						func() { next.reboot = fmt.Sprint(step) },
						func() { next.recreate = fmt.Sprint(step) },
					)()
				}
				_, err := ensureAll(t.Context(), d.open(next), next.cluster(), nil)
				if locked := d.lockedOut(); len(locked) > 0 {
					t.Fatalf("%+v → %+v locks the provider out of %v; the apply returned %v", now, next, locked, err)
				}
				if err == nil {
					now = next
					applied++
				} else {
					refused++
					d.ensure(d.open(now), now.cluster()) // restores the firewall rule
				}
				d.settled(d.open(now), now.cluster())
			}
			if applied == 0 || refused == 0 {
				t.Errorf("%d changes were applied and %d refused, want some of each", applied, refused)
			}
			if stopped := d.stopped(); len(stopped) > 0 {
				t.Errorf("machines were stopped: %v", stopped)
			}
		})
	}
}

// stopped returns the machine of each call that stopped one.
func (d doorman) stopped() (names []string) {
	for _, call := range d.Calls() {
		if call.Method == "compute.instances.stop" {
			names = append(names, call.Name)
		}
	}
	return names
}

// An apply that repairs the way and reboots the machines stops only the one that really hangs.
func TestRebootWithNewWay(t *testing.T) {
	d := newDoorman(t)
	l := login{via: machines.ViaInternal, user: "ops", block: true}
	d.ensure(d.open(l), l.cluster())
	d.guests.silent.Store("orders-a", true)
	l.via, l.reboot = machines.ViaIAP, "1"
	p := d.open(l)
	if _, err := p.Stops(t.Context(), l.cluster(), nil); err != nil {
		t.Fatal(err)
	}
	if err := p.Stop(t.Context(), l.cluster(), "a", nil); err != nil {
		t.Fatal(err)
	}
	d.guests.silent.Delete("orders-a")
	d.ensure(p, l.cluster())
	d.settled(p, l.cluster())
	if stopped := d.stopped(); !slices.Equal(stopped, []string{"orders-a"}) {
		t.Errorf("stopped: %v", stopped)
	}
}

// A machine that refuses every login can be replaced, because the other one shows that the new login works. It is not stopped for a
// reboot.
func TestDamagedMachine(t *testing.T) {
	d := newDoorman(t)
	l := login{via: machines.ViaIAP, user: "ops", block: true}
	d.ensure(d.open(l), l.cluster())
	damaged := d.project().Node("a").Instances[0].ID
	apply := func() error {
		p := d.open(l)
		p.cfg.CheckLogin = func(ctx context.Context, n ssh.Node, a ssh.Access, test ssh.LoginTest) error {
			if i, err := d.api.GetInstance(ctx, n.Instance.Zone, n.Instance.Name); err == nil && i.ID == damaged {
				return sshhost.ErrAuth
			}
			return d.admit(ctx, n, a, test)
		}
		_, err := ensureAll(t.Context(), p, l.cluster(), nil)
		return err
	}
	l.reboot = "1"
	if err := apply(); err == nil || !strings.Contains(err.Error(), "gcloud compute instances reset orders-a") || len(d.stopped()) > 0 {
		t.Errorf("the reboot returned %v, and stopped %v", err, d.stopped())
	}
	l.user, l.keys, l.recreate = "jane", d.own, "1"
	if err := apply(); err != nil {
		t.Fatal(err)
	}
	d.settled(d.open(l), l.cluster())
}

// A node that is leaving has no login to change, which does not show that the new one works.
func TestLeavingNodeProvesNoLogin(t *testing.T) {
	d := newDoorman(t)
	l := login{via: machines.ViaIAP, user: "ops", block: true}
	d.ensure(d.open(l), l.cluster())
	l.osLogin, l.recreate = true, "1"
	_, err := ensureAll(t.Context(), d.open(l), modeltest.Cluster("a"), nil)
	if locked := d.lockedOut(); !errors.Is(err, sshhost.ErrAuth) || len(locked) > 0 {
		t.Errorf("the apply returned %v, and locked the provider out of %v", err, locked)
	}
}

// TestLoginChanges checks the outcome of single changes, and that a kill during the test would leave the old login working.
func TestLoginChanges(t *testing.T) {
	own, err := sshhost.Key{PEM: privateKey()}.Public()
	if err != nil {
		t.Fatal(err)
	}
	iap := login{via: machines.ViaIAP, user: "ops", block: true}
	byProjectKey := login{via: machines.ViaIAP, user: "admin", keys: othersKey}
	byOSLogin := login{via: machines.ViaIAP, user: osLoginUser, osLogin: true, block: true}
	for _, tc := range []struct {
		name string
		from login
		edit func(*login)
		want error
	}{
		{"to an external address", iap, func(l *login) { l.via = machines.ViaExternal }, nil},
		{"from an external address", login{external: true, user: "ops"}, func(l *login) { *l = iap }, nil},
		{"losing the only address", login{external: true, user: "ops"}, func(l *login) { l.external = false }, sshhost.ErrUnreachable},
		{"a wrong way for a replacement", iap, func(l *login) { l.via, l.recreate = machines.ViaInternal, "1" }, sshhost.ErrUnreachable},
		{"another user", iap, func(l *login) { l.user, l.keys = "jane", own }, nil},
		{"a key that the provider lacks", iap, func(l *login) { l.keys = othersKey }, sshhost.ErrExcepted},
		{"blocking the key in use", byProjectKey, func(l *login) { l.block = true }, sshhost.ErrExcepted},
		{"moving the key in use", byProjectKey, func(l *login) { l.block, l.keys = true, own }, nil},
		{"to OS Login", iap, func(l *login) { *l = byOSLogin }, nil},
		{"to OS Login without a profile", iap, func(l *login) { l.osLogin = true }, sshhost.ErrAuth},
		{"from OS Login", byOSLogin, func(l *login) { *l = iap }, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := newDoorman(t)
			cl := modeltest.Cluster("a", "b")
			d.ensure(d.open(tc.from), cl)
			to := tc.from
			tc.edit(&to)
			p := d.open(to)
			var lockedDuringTest []string
			agentLags := tc.from.osLogin != to.osLogin
			p.cfg.CheckLogin = func(ctx context.Context, n ssh.Node, a ssh.Access, test ssh.LoginTest) error {
				lockedDuringTest = append(lockedDuringTest, d.lockedOut()...)
				if agentLags { // the machine admits the old login until a script has waited for the switch
					agentLags = !strings.HasPrefix(test.Script, map[bool]string{true: "until grep", false: "while grep"}[to.osLogin])
					return nil
				}
				return d.admit(ctx, n, a, test)
			}
			if _, err := ensureAll(t.Context(), p, cl, nil); !errors.Is(err, tc.want) {
				t.Fatalf("got %v, want %v", err, tc.want)
			}
			canary := tc.from.osLogin != to.osLogin && !slices.Contains(lockedDuringTest, "orders-b")
			if len(lockedDuringTest) > 0 && !canary {
				t.Errorf("during the test, the provider was locked out of %v", lockedDuringTest)
			}
			if tc.want != nil {
				to = tc.from
			}
			d.settled(d.open(to), cl)
		})
	}
}

// The proxy command of an earlier configuration still leads through IAP, whose range the new way would close.
func TestNewWayThroughOldRange(t *testing.T) {
	d := newDoorman(t)
	d.proxy = sshhost.ProxyCommand{"left-over"}
	l := login{via: machines.ViaIAP, user: "ops", block: true}
	d.ensure(d.open(l), l.cluster())
	l.via = ""
	if _, err := ensureAll(t.Context(), d.open(l), l.cluster(), nil); !errors.Is(err, model.ErrSourceClosed) {
		t.Errorf("got %v", err)
	}
}

func TestPlanRefusesKeyThatLocksOut(t *testing.T) {
	d := newDoorman(t)
	cl := modeltest.Cluster("a")
	l := login{via: machines.ViaIAP, user: "ops", block: true}
	d.ensure(d.open(l), cl)
	l.keys = othersKey
	if _, err := d.open(l).Pending(t.Context(), cl); !errors.Is(err, model.ErrOtherKey) {
		t.Errorf("got %v", err)
	}
}

// TestWayIn checks what follows from each way for a provider that has a jump host and a proxy command, and that an import
// finds the way again.
func TestWayIn(t *testing.T) {
	withGcloud(t)
	type outcome struct {
		External, Jump bool
		Proxy          string
		Sources        []string
	}
	ranges := []string{"203.0.113.0/24"}
	for via, want := range map[machines.Via]outcome{
		"":                   {Jump: true, Proxy: "corkscrew", Sources: ranges},
		machines.ViaIAP:      {Proxy: "gcloud", Sources: append(ranges, machines.IAPRange)},
		machines.ViaExternal: {External: true, Proxy: "corkscrew", Sources: ranges},
		machines.ViaJump:     {Jump: true, Proxy: "corkscrew", Sources: ranges},
		machines.ViaInternal: {Proxy: "corkscrew", Sources: ranges},
	} {
		c := newLenientCloud(t, emulator.Config{})
		c.ensure(c.open(func(c *model.Config) { c.SSHVia = via }), modeltest.Cluster("a"))
		p := c.unconfigured()
		p.cfg.Access = ssh.Access{Jump: []sshhost.Endpoint{{Address: "bastion"}}, Proxy: sshhost.ProxyCommand{"corkscrew"}}
		have := c.project()
		n := p.sshNode(have.Instances[0])
		got := outcome{External: n.Address != n.ClusterAddress, Jump: len(n.Route.Jump) > 0, Proxy: n.Route.Proxy[0], Sources: have.Firewalls[1].Ranges}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%q (-want +got):\n%s", via, diff)
		}
		found, err := p.Find(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if m := found.Machines; m.SSHVia != via || m.External || !slices.Equal(m.SSHRanges, ranges) {
			t.Errorf("%q is imported as %q with external addresses %t and the ranges %v", via, m.SSHVia, m.External, m.SSHRanges)
		}
	}
}

// A way that cannot work is refused before anything is created, with the alternatives.
func TestWayThatCannotWork(t *testing.T) {
	for _, tc := range []struct {
		name    string
		via     machines.Via
		prepare func(*testing.T, *cloud, *model.Config)
		want    error
	}{
		{"no gcloud", machines.ViaIAP, func(t *testing.T, _ *cloud, _ *model.Config) { t.Helper(); t.Setenv("PATH", t.TempDir()) }, model.ErrNoGcloud},
		{"a policy", machines.ViaExternal, func(*testing.T, *cloud, *model.Config) {}, model.ErrPolicy},
		{"no jump host", machines.ViaJump, func(*testing.T, *cloud, *model.Config) {}, model.ErrNoJump},
		{"a dead jump host", machines.ViaJump, func(_ *testing.T, _ *cloud, cfg *model.Config) {
			cfg.Access.BootTimeout = -1
			cfg.Access.Jump = []sshhost.Endpoint{{User: "ops", Address: "bastion", Key: cfg.Access.Key, HostKey: sshhost.HostKey{Given: []string{othersKey}}}}
			cfg.Access.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
		}, sshhost.ErrUnreachable},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withGcloud(t)
			c := newCloud(t, emulator.Config{})
			p := c.open(func(cfg *model.Config) {
				cfg.SSHVia = tc.via
				tc.prepare(t, c, cfg)
			})
			cl := modeltest.Cluster("a")
			planned := p.Preflight(t.Context(), cl)
			applied := planned
			if planned == nil {
				for _, notice := range p.Notices(t.Context(), cl, nil) {
					planned = errors.Join(planned, &notice)
				}
				_, applied = p.Ensure(t.Context(), cl, nil)
			}
			for _, err := range []error{planned, applied} {
				if !errors.Is(err, tc.want) || !strings.Contains(err.Error(), "ssh_via") {
					t.Errorf("got %v, want %v with the alternatives", err, tc.want)
				}
			}
			if left := summary(c.project()); len(left) > 0 {
				t.Errorf("created: %v", left)
			}
		})
	}
}

func TestGcloudActsAsTheProvider(t *testing.T) {
	c := newCloud(t, emulator.Config{Token: "of-the-account"})
	p := c.open(func(cfg *model.Config) { cfg.API.AccessToken = "of-the-account" })
	route := p.sshNode(model.Instance{Metadata: map[string]string{model.MetaVia: "iap"}}).Route
	env, err := route.ProxyEnv(t.Context())
	if err != nil || !slices.Contains(env, "CLOUDSDK_AUTH_ACCESS_TOKEN=of-the-account") {
		t.Errorf("got %q, %v", env, err)
	}
}

func TestResumes(t *testing.T) {
	c := newLenientCloud(t, emulator.Config{})
	cl := modeltest.Cluster("a", "b")
	if c.open().Resumes(t.Context(), cl) {
		t.Error("it resumes without machines")
	}
	if _, err := c.openWith(&reached{failed: sshhost.ErrUnreachable}).Ensure(t.Context(), cl, nil); err == nil {
		t.Fatal("the creation did not fail")
	}
	for _, tc := range []struct {
		name  string
		nodes []string
		edit  func(*model.Config)
		want  bool
	}{
		{"unchanged", []string{"a", "b"}, func(*model.Config) {}, true},
		{"another way", []string{"a", "b"}, func(c *model.Config) { c.SSHVia = machines.ViaExternal }, true},
		{"a further node", []string{"a", "b", "c"}, func(*model.Config) {}, true},
		{"a node less", []string{"a"}, func(*model.Config) {}, false},
		{"another machine type", []string{"a", "b"}, func(c *model.Config) { c.MachineType = "c3-standard-8" }, false},
		{"another zone", []string{"a", "b"}, func(c *model.Config) { c.Nodes["a"] = machines.Node{Zone: "us-east4-b"} }, false},
	} {
		if got := c.open(tc.edit).Resumes(t.Context(), modeltest.Cluster(tc.nodes...)); got != tc.want {
			t.Errorf("%s: %t, want %t", tc.name, got, tc.want)
		}
	}
	c.ensure(c.open(), cl)
	if c.open().Resumes(t.Context(), cl) {
		t.Error("it resumes with machines that were set up")
	}
}
