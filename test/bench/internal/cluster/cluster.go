// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cluster runs three servers of Holdfast or etcd on a simulated network, with mutual TLS between servers and
// to clients. It needs root.
//
// Each server has an anonymous network namespace, so clusters never collide.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/cpuload"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
)

// Cluster is three servers. Its methods are not safe for concurrent use; its clients are.
type Cluster struct {
	Topology Topology

	name    string
	system  System
	env     Environment
	dir     string
	network *netns.Network
	servers []*server
	disks   []string
	slow    []*faultdisk.Disk
	cpu     cpuload.Counters // at the last ResetBusy

	anyLeader bool
}

// Storage is where servers keep their data. On disks, each has a data disk, and a side disk if it can use one.
type Storage int

// The kinds of storage.
const (
	Memory       Storage = iota
	HangingDisks         // see Cluster.Hang
	SlowDisks            // see Cluster.DelayFlushes
)

// Options describe a cluster.
type Options struct {
	Name     string // prefix of its artifacts
	Topology Topology
	Storage  Storage
	// AnyLeader keeps the elected leader. Otherwise PlaceLeader transfers leadership to A.
	AnyLeader bool
}

// New starts a cluster, and returns when every server has applied a write.
func New(ctx context.Context, system System, env Environment, o Options) (_ *Cluster, err error) {
	c := &Cluster{Topology: o.Topology, name: o.Name + "-" + system.Name(), system: system, env: env, anyLeader: o.AnyLeader}
	if c.network, err = netns.New(Size); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	if c.dir, err = os.MkdirTemp(env.Dir, c.name); err != nil {
		return nil, err
	}
	c.Shape(o.Topology)
	for i := range Size {
		if err := c.addServer(ctx, i, o.Storage); err != nil {
			return nil, err
		}
	}
	for i := range Size {
		if err := c.Start(i); err != nil {
			return nil, err
		}
	}
	if err := c.awaitReady(ctx); err != nil {
		return nil, c.withLogs(err)
	}
	return c, nil
}

// tuneTCP makes results independent of the machine's default congestion control, and keeps the device from dropping bursts.
const tuneTCP = `PATH=$PATH:/usr/sbin:/sbin; ip link set tun0 txqueuelen 20000; ip route replace 192.0.2.0/24 dev tun0 congctl cubic`

func (c *Cluster) addServer(ctx context.Context, i int, storage Storage) (err error) {
	s := &server{name: Name(i), host: c.network.Hosts[i], dir: filepath.Join(c.dir, Name(i)), certs: c.env.Certs.dirs[i]}
	s.data, s.log = s.dir, filepath.Join(cmp.Or(c.env.Artifacts, c.dir), c.name+"-"+s.name+".log")
	c.servers = append(c.servers, s)
	if storage != Memory {
		if s.data, err = c.createDisk(ctx, storage, "data-"+s.name); err == nil && c.system.usesSideDisk() {
			s.side, err = c.createDisk(ctx, storage, "side-"+s.name)
		}
	}
	return errors.Join(err, os.Mkdir(s.dir, 0o700), os.MkdirAll(filepath.Dir(s.log), 0o750),
		s.host.Do(func() error { return run(exec.CommandContext(ctx, "sh", "-ec", tuneTCP)) }))
}

func (c *Cluster) createDisk(ctx context.Context, storage Storage, name string) (string, error) {
	if storage == SlowDisks {
		disk, err := faultdisk.New(filepath.Join(c.dir, name), faultdisk.Options{})
		if err != nil {
			return "", err
		}
		c.slow = append(c.slow, disk)
		return disk.Dir, nil
	}
	disk, err := c.env.Disks.Create(ctx, c.name+"-"+name)
	if err == nil {
		c.disks = append(c.disks, disk)
	}
	return disk, err
}

// Close kills the servers, and deletes their data and their network.
func (c *Cluster) Close() (err error) {
	err = c.DelayFlushes(0) // a process cannot exit during a flush
	for i, s := range c.servers {
		c.Kill(i)
		if s.client != nil {
			s.client.Close()
		}
	}
	c.network.Close()
	for _, disk := range c.disks {
		err = errors.Join(err, c.env.Disks.Remove(disk))
	}
	for _, disk := range c.slow {
		err = errors.Join(err, disk.Close())
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}

// Client returns the client that runs next to a server.
func (c *Cluster) Client(server int) Client { return c.servers[server].client }

// Shape changes the round-trip times.
func (c *Cluster) Shape(t Topology) {
	h := c.network.Hosts
	c.network.SetRoundTrip(h[A], h[B], t.AB)
	c.network.SetRoundTrip(h[B], h[C], t.BC)
	c.network.SetRoundTrip(h[A], h[C], t.AC)
}

// Drop drops packets between two servers with a probability, in both directions.
func (c *Cluster) Drop(a, b int, probability float64) {
	h := c.network.Hosts
	c.network.Drop(h[a], h[b], probability)
	c.network.Drop(h[b], h[a], probability)
}

// Settle writes back the cluster's disks, if it has any, and waits until the device below them is idle.
func (c *Cluster) Settle(ctx context.Context) error {
	if len(c.disks) == 0 {
		return nil
	}
	if err := run(exec.CommandContext(ctx, "sync", append([]string{"--file-system"}, c.disks...)...)); err != nil {
		return err
	}
	return c.env.Disks.Settle(ctx)
}

// Hang freezes the data disk of a server, and returns after d. The cluster needs HangingDisks.
func (c *Cluster) Hang(ctx context.Context, server int, d time.Duration) error {
	return c.env.Disks.Hang(ctx, c.servers[server].data, d)
}

// DelayFlushes adds d to every flush of every disk. The cluster needs SlowDisks.
func (c *Cluster) DelayFlushes(d time.Duration) (err error) {
	for _, disk := range c.slow {
		err = errors.Join(err, disk.Set(faultdisk.Fault{FlushDelay: d}))
	}
	return err
}

// Profile adds a CPU profile of A during the next d to the artifacts. It does nothing for etcd, or without artifacts.
func (c *Cluster) Profile(ctx context.Context, d time.Duration) error {
	client, ok := c.Client(A).(httpClient)
	if !ok || c.env.Artifacts == "" {
		return nil
	}
	profile, err := client.profile(ctx, d)
	if err != nil {
		return fmt.Errorf("no CPU profile: %w", err)
	}
	return os.WriteFile(filepath.Join(c.env.Artifacts, c.name+".pprof"), profile, 0o600)
}

func run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return nil
}
