// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Local is the platform for one cluster directory. It is safe for concurrent use, because every change holds the
// directory's lock.
type Local struct {
	dir   string // absolute and without symbolic links, as in /proc and the mount table
	cfg   Config
	fstab string
	// expected is the cluster ID that was passed to Expect, if any.
	expected atomic.Value
}

// New returns the platform of cfg.Directory, which need not exist yet.
func New(cfg Config) (platform.Platform, error) {
	if cfg.Directory == "" {
		return nil, &problem.Cause{What: "the local platform has no directory", Err: errors.New("directory is empty"), Next: "Set local.directory."}
	}
	if cfg.Network < 0 || cfg.Network > maxNetwork {
		return nil, &problem.Cause{What: "the local platform has no such network", Err: fmt.Errorf("network = %d", cfg.Network), Next: "Use 1 to 254, or omit it."}
	}
	dir, err := resolve(cfg.Directory)
	if err != nil {
		return nil, &problem.Cause{What: "the directory " + cfg.Directory + " cannot be used", Err: err, Next: "Set local.directory to a directory of this machine, or to a new one."}
	}
	if dir == "/" {
		return nil, &problem.Cause{What: "the directory / cannot be used", Err: errors.New("it is the root directory"), Next: "Set local.directory to a dedicated directory."}
	}
	return &Local{dir: dir, cfg: cfg, fstab: defaultFstab}, nil
}

// resolve makes path absolute and resolves symbolic links in the part that exists.
func resolve(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	for missing := ""; ; {
		resolved, err := filepath.EvalSymlinks(path)
		if err == nil {
			return filepath.Join(resolved, missing), nil
		}
		if _, lerr := os.Lstat(path); !errors.Is(err, os.ErrNotExist) || lerr == nil {
			return "", err // includes dangling links
		}
		missing = filepath.Join(filepath.Base(path), missing)
		path = filepath.Dir(path)
	}
}

// Paths below the directory.
func (l *Local) recordPath() string         { return filepath.Join(l.dir, "cluster.json") }
func (l *Local) copyPath() string           { return filepath.Join(l.dir, "bin", "cluster.json") }
func (l *Local) lockPath() string           { return filepath.Join(l.dir, "lock") }
func (l *Local) binDir() string             { return filepath.Join(l.dir, "bin") }
func (l *Local) disksDir() string           { return filepath.Join(l.dir, "disks") }
func (l *Local) nodesDir() string           { return filepath.Join(l.dir, "nodes") }
func (l *Local) nodeDir(node string) string { return filepath.Join(l.dir, "nodes", node) }
func (l *Local) socket(node string) string  { return filepath.Join(l.nodeDir(node), "agent.sock") }

func (l *Local) volume(mode, node, disk string, d diskRecord) volume {
	v := volume{fstab: l.fstab, node: node, name: disk, disk: d, point: filepath.Join(l.nodeDir(node), disk)}
	if mode == modeRoot {
		v.image = filepath.Join(l.disksDir(), node+"-"+disk+".img")
	}
	return v
}

// volumes returns a node's disks: its stores in order, then the side disk. A client node has no disks.
func (l *Local) volumes(rec *record, node string) []volume {
	if rec.Nodes[node].Client {
		return nil
	}
	var vs []volume
	for i, d := range rec.Stores {
		vs = append(vs, l.volume(rec.Mode, node, fmt.Sprintf("data%d", i+1), d))
	}
	return append(vs, l.volume(rec.Mode, node, "side", rec.SideDisk))
}

// Ensure implements platform.Platform.
func (l *Local) Ensure(ctx context.Context, c platform.Cluster, progress func(string)) (_ map[string]platform.Machine, err error) {
	say := steps(progress)
	if _, err := l.loadRecord(); err != nil { // check before creating anything
		return nil, err
	}
	unlock, err := l.makeLocked(ctx, say)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unlock()) }()

	rec, err := l.loadRecord()
	if err != nil {
		return nil, err
	}
	if rec != nil && rec.Destroying && rec.ID != c.ID {
		say("finishing the interrupted destruction of cluster %s (%s)", rec.Name, rec.ID)
		if err := l.dismantle(ctx, rec, say); err != nil {
			return nil, err
		}
		rec = nil
	}
	next, release, err := l.reserve(rec, c)
	if err != nil {
		return nil, err
	}
	defer release()
	if rec == nil || rec.Stale || !rec.equal(next) {
		if err := l.save(next); err != nil {
			return nil, err
		}
		say("recorded cluster %s (%s) in %s, nodes on 127.0.%d.x, %s", next.Name, next.ID, l.dir, next.Network, next.Mode)
	}
	rec = next
	binary, err := l.install(c.Binary)
	if err != nil {
		return nil, err
	}
	if err := l.makeDisks(ctx, rec, c.Active(), say); err != nil {
		return nil, err
	}
	machines := map[string]platform.Machine{}
	var mu sync.Mutex // guards machines
	err = l.eachNode(ctx, c.Active(), func(ctx context.Context, node string) error {
		m, err := l.ensureNode(ctx, rec, node, binary, say)
		if err != nil {
			return platform.NodeError{Node: node, Err: platform.Unavailable(l.failed("start it", err))}
		}
		mu.Lock()
		defer mu.Unlock()
		machines[node] = m
		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(machines) < len(c.Nodes) { // a skipped node may still need its binary
		return machines, nil
	}
	return machines, l.removeOldBinaries(binary)
}

// makeLocked creates the directory and locks it.
func (l *Local) makeLocked(ctx context.Context, say say) (unlock func() error, err error) {
	for {
		if err := os.MkdirAll(l.dir, 0o755); err != nil {
			return nil, l.failed("create the directory "+l.dir, err)
		}
		// Retry if a destroy removed the directory while this run waited for the lock.
		if unlock, err = l.lock(ctx, say); !errors.Is(err, os.ErrNotExist) {
			return unlock, err
		}
	}
}

// makeDisks creates missing disks and records that the nodes have them. From then on, a missing disk counts as lost.
func (l *Local) makeDisks(ctx context.Context, rec *record, nodes []platform.Node, say say) error {
	kept, err := l.whyNotRecreate(rec)
	if err != nil {
		return l.failed("inspect the disks", err)
	}
	err = l.eachNode(ctx, nodes, func(ctx context.Context, node string) error {
		for _, v := range l.volumes(rec, node) {
			var err error
			switch made := rec.Nodes[node].Made; {
			case rec.Mode == modeRoot && made:
				err = v.recreateImage(ctx, kept, say)
			case rec.Mode == modeRoot:
				err = v.makeImage(ctx, say)
			case made:
				err = v.checkDirectory()
			default:
				err = v.makeDirectory(say)
			}
			if err != nil {
				return fmt.Errorf("node %s: %w", node, l.failed("create disk "+v.name, err))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	changed := false
	for _, n := range nodes {
		node := rec.Nodes[n.Name]
		changed = changed || !node.Made
		node.Made = true
		rec.Nodes[n.Name] = node
	}
	if !changed {
		return nil
	}
	if err := l.save(rec); err != nil {
		return err
	}
	say("created the disks of %s", plural.Count(len(nodes), "node"))
	return nil
}

// whyNotRecreate returns the reason why lost disks must not be recreated, or "" if they may be. Only one node at a time may get a
// blank disk, and the other nodes must form a majority.
func (l *Local) whyNotRecreate(rec *record) (string, error) {
	if rec.Mode != modeRoot {
		return "", nil // plain directories are never recreated
	}
	var lost []string
	for node, n := range rec.Nodes {
		for _, v := range l.volumes(rec, node) {
			if gone, err := v.missing(); err != nil {
				return "", err
			} else if gone && n.Made && !slices.Contains(lost, node) {
				lost = append(lost, node)
			}
		}
	}
	slices.Sort(lost)
	switch {
	case len(lost) > 1:
		return "disks of several nodes are missing, " + strings.Join(lost, " and "), nil
	case rec.servers() < 3:
		return "the other nodes are not a majority", nil
	}
	return "", nil
}

// ensureNode mounts a node's disks and ensures that its agent runs.
func (l *Local) ensureNode(ctx context.Context, rec *record, node, binary string, say say) (platform.Machine, error) {
	if rec.Mode == modeRoot {
		for _, v := range l.volumes(rec, node) {
			if err := ctx.Err(); err != nil {
				return platform.Machine{}, err
			}
			if err := v.ensureMounted(say); err != nil {
				return platform.Machine{}, err
			}
		}
	}
	if err := l.ensureAgent(ctx, node, binary, say); err != nil {
		return platform.Machine{}, err
	}
	return l.machine(rec, node)
}

// machine returns the current state of a node's machine.
func (l *Local) machine(rec *record, node string) (platform.Machine, error) {
	pool, err := l.poolOf(rec, node)
	if err != nil {
		return platform.Machine{}, err
	}
	m := platform.Machine{Name: node, Address: rec.Nodes[node].Address, Pool: pool}
	for _, v := range l.volumes(rec, node) {
		d := platform.Directory{Path: filepath.Join(v.point, "store"), SizeBytes: v.disk.SizeBytes, FileSystem: v.disk.FileSystem}
		if rec.Mode == modeRoot {
			var err error
			if d.Device, err = v.device(); err != nil {
				return platform.Machine{}, err
			}
		}
		if v.name == "side" {
			m.SideDisk = d
		} else {
			m.Stores = append(m.Stores, d)
		}
	}
	return m, nil
}

// Adopt implements platform.Platform.
func (l *Local) Adopt(context.Context) (name, id string, ok bool, err error) {
	rec, err := l.find()
	if err != nil || rec == nil {
		return "", "", false, err
	}
	if rec.Unrecorded {
		err = l.refuseData(rec)
	}
	id = rec.ID
	if expected, ok := l.expected.Load().(string); ok && id == "" {
		id = expected
	}
	return rec.Name, id, !rec.Destroying, err
}

// Expect implements platform.Expecter. The leftovers of a cluster may not contain its ID.
func (l *Local) Expect(id string) { l.expected.Store(id) }

// Observe implements platform.Platform.
func (l *Local) Observe(context.Context) (map[string]platform.Machine, error) {
	machines := map[string]platform.Machine{}
	rec, err := l.loadRecord()
	if err != nil || rec == nil || rec.Destroying {
		return machines, err
	}
	for node, n := range rec.Nodes {
		if !n.Made {
			continue
		}
		if machines[node], err = l.machine(rec, node); err != nil {
			return nil, err
		}
	}
	return machines, nil
}

// Node implements platform.Platform.
func (l *Local) Node(name string) platform.Communicator {
	return communicator{agentapi.NewClient(l.socket(name)), l.binDir()}
}

type communicator struct {
	agent  *agentapi.Client
	binDir string
}

func (c communicator) Agent() *agentapi.Client { return c.agent }

func (c communicator) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, network, address)
}

// eachNode runs f for all nodes concurrently. The first error cancels the other calls, and is returned once they have
// all finished.
func (l *Local) eachNode(ctx context.Context, nodes []platform.Node, f func(ctx context.Context, node string) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, n := range nodes {
		group.Go(func() error { return f(ctx, n.Name) })
	}
	return group.Wait()
}

// say reports the progress of one step.
type say func(format string, args ...any)

// steps makes progress safe for concurrent use.
func steps(progress func(string)) say {
	var mu sync.Mutex // serializes calls of progress
	return func(format string, args ...any) {
		if progress == nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		progress(fmt.Sprintf(format, args...))
	}
}

// failed wraps an error whose message is self-explanatory with generic advice. A *problem.Cause and context errors are
// returned unchanged.
func (l *Local) failed(what string, err error) error {
	if _, ok := errors.AsType[*problem.Cause](err); ok || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return &problem.Cause{What: "cannot " + what, Err: err, Next: "Fix the cause and try again."}
}
