// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package uninstall removes a node from its dedicated host when the cluster is destroyed. It runs in place of the agent,
// which it stops, and holds the lock of the node directory while it changes disks and records.
//
// It checks that everything belongs to the given cluster before it changes anything, overwrites what it deletes, and can be run
// again after an interruption at any point. Stopping a unit has a timeout. Other calls block while their disk is stalled.
package uninstall

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/takeover"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout/disk"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/agenttokens"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enginebinary"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/filelock"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/observer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// claimFile records which cluster owns the machine. The provider writes it before it installs the agent, and deletes it
// after all nodes are removed. A removal only reads it.
const claimFile = "node.json"

// records lists everything that an agent in systemd mode keeps in its directory (see package agent). The spec
// determines what a removal has to do, so it is deleted last.
var records = []string{
	nodedir.LockFile, nodedir.ProcessFile, nodedir.ApplyFile, nodedir.StoresFile, nodedir.RatesFile, nodedir.ConfigsFile, nodedir.UnitFile,
	nodedir.ProvisionDir, nodedir.EngineFile, nodedir.LogsFile, nodedir.LogsDir, nodedir.PKIDir, nodedir.CertsDir, agentapi.EngineTokenFile,
	agenttokens.File, nodedir.RedirectFile, nodedir.SoakFile,
	"wanted.json", "engine-process.json", "engine.log", "engine.log.1", disk.ErasedName, disk.LockName, nodedir.SocketName, nodedir.SpecFile, retiredSpec,
}

// retiredSpec is the name of the spec while it is overwritten. A corrupt spec would block the next removal.
const retiredSpec = nodedir.SpecFile + ".retired"

// unproven lists the records that are not evidence of a cluster. An agent that never had a spec leaves them behind, and
// so does a removal that is interrupted near its end.
var unproven = []string{nodedir.LockFile, nodedir.ProcessFile, nodedir.ApplyFile, "wanted.json", disk.LockName, retiredSpec}

// removeStop is the timeout for systemd to stop the engine or a mount.
const removeStop = 2 * time.Minute

// A Removal describes the node to remove.
type Removal struct {
	ClusterID string
	Dir       string // the agent's directory
	KeepData  bool   // unmount the file systems, but do not erase them
	// Report is called before each step, and for everything that is left behind.
	Report func(string)

	// Disks and Directories return what the agent sets up for a spec. The directories have the recorded IDs of their stores.
	Disks       func(*agentapi.Spec) []disk.Disk
	Directories func(*agentapi.Spec) []layout.Want
	// Refusal converts the refusals of those disks to an error that uses the spec's field names.
	Refusal func(...*disk.Refusal) *problem.Cause
}

// Run removes the node. See agent.Remove for what is deleted and what is kept.
func (r Removal) Run(ctx context.Context) error {
	done, err := r.awaitTurn(ctx)
	if err != nil {
		return err
	}
	defer done()
	spec, err := r.records()
	if err != nil {
		return err
	}
	etc := nodedir.EngineFiles{Dir: filepath.Dir(units.DefaultConfig)}
	if err := r.configuration(etc, spec != nil); err != nil {
		return err
	}
	var disks []disk.Disk
	if spec != nil {
		disks = r.Disks(spec)
	}
	if err := r.check(ctx, disks); err != nil {
		return err
	}
	if err := r.stop(ctx, units.AgentUnit); err != nil { // first, or it would restart the engine
		return err
	}
	// Consul's agent gets its clients back while the engine still serves them.
	if err := takeover.Follow(ctx, r.Dir, units.ClientDir, options.ConsulAgent{}); err != nil {
		r.Report("left: the redirect of the ports of Consul's agent, which now refuses connections until a reboot: " + problem.Of(err).Why)
	}
	if err := r.stop(ctx, units.EngineUnit); err != nil {
		return err
	}
	held, err := r.lockAgentDir()
	if err != nil {
		return err
	}
	defer held() // hold the lock until the records are deleted
	if err := r.removeData(ctx, spec, disks, etc); err != nil {
		return err
	}
	if err := r.units(ctx, false); err != nil {
		return err
	}
	if spec != nil {
		r.leftDirectories(spec)
	}
	if spec != nil && spec.IsClient() {
		r.Report("remove " + units.ClientDir)
		if err := shred(units.ClientDir, nil); err != nil {
			return err
		}
	}
	for _, socket := range []string{units.DefaultSocket, observer.Socket} { // an agent that was killed leaves them behind
		if err := removeNamed(filepath.Dir(socket), filepath.Base(socket)); err != nil {
			return err
		}
	}
	own, err := os.Executable()
	if err != nil {
		return err
	}
	if err := enginebinary.Remove(filepath.Dir(own)); err != nil {
		return err
	}
	if err := r.removeRecords(); err != nil {
		return err
	}
	if err := r.units(ctx, true); err != nil { // last, because the agent's unit marks the machine as a node
		return err
	}
	r.Report(agentapi.RemovalComplete)
	return nil
}

// awaitTurn waits for any other removal. One whose SSH connection was lost keeps erasing a disk.
func (r Removal) awaitTurn(ctx context.Context) (done func(), err error) {
	dir, err := os.Open(r.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return func() {}, nil
	}
	if err != nil {
		return nil, err
	}
	report := sync.OnceFunc(func() { r.Report("wait for another removal of this node") })
	for err = filelock.TryLock(dir); errors.Is(err, filelock.ErrLocked); err = filelock.TryLock(dir) {
		report()
		if !retry.Sleep(ctx, time.Second) {
			return nil, errors.Join(context.Cause(ctx), dir.Close())
		}
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return func() { _ = dir.Close() }, nil
}

// removeData unmounts the disks, erases the keys on the boot disk and, unless KeepData is set, erases the data. Whole disks come
// last, because they can take hours.
func (r Removal) removeData(ctx context.Context, spec *agentapi.Spec, disks []disk.Disk, etc nodedir.EngineFiles) error {
	e := &eraser{Removal: r, reported: time.Now()}
	if spec != nil {
		e.directories = r.Directories(spec)
	}
	if !r.KeepData {
		if err := e.eraseFiles(ctx, disks); err != nil {
			return err
		}
	}
	for _, d := range disks {
		if err := r.unmount(ctx, d); err != nil {
			return err
		}
	}
	err := errors.Join(removeEngineFiles(etc), shred(filepath.Join(r.Dir, nodedir.PKIDir), nil))
	if err != nil || r.KeepData {
		return err
	}
	for _, d := range disks {
		if err := e.eraseDisk(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func (r Removal) refuse(why, next string) error {
	return &problem.Cause{What: "the node was not removed", Why: why, Next: next, Field: "cluster-id"}
}

// records checks that the node belongs to the cluster and returns its spec, or nil if it has no spec.
func (r Removal) records() (*agentapi.Spec, error) {
	const next = "Nothing was changed. Specify the ID of the cluster that the node belongs to."
	var claim struct {
		Cluster agentapi.Cluster `json:"cluster"`
	}
	path := filepath.Join(r.Dir, claimFile)
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &claim)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if id := claim.Cluster.ID; id != "" && id != r.ClusterID {
		return nil, r.refuse(fmt.Sprintf("the machine is claimed by the cluster %q (%s), not by %s", claim.Cluster.Name, id, r.ClusterID), next)
	}
	rec, _, err := nodedir.Spec.Load(r.Dir)
	if err != nil {
		return nil, err
	}
	if rec.Spec != nil && rec.Spec.Cluster.ID != r.ClusterID {
		return nil, r.refuse(fmt.Sprintf("the node belongs to the cluster %q (%s), not to %s", rec.Spec.Cluster.Name, rec.Spec.Cluster.ID, r.ClusterID), next)
	}
	if rec.Spec == nil && claim.Cluster.ID == "" {
		return nil, r.unknown()
	}
	return rec.Spec, nil
}

// unknown handles a node that has neither a claim nor a spec. It returns an error if the directory contains anything
// other than the unproven records.
func (r Removal) unknown() error {
	entries, err := os.ReadDir(r.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if name := strings.TrimSuffix(e.Name(), ".new"); !slices.Contains(unproven, name) {
			return r.refuse(fmt.Sprintf("%s has %s but no %s: the node's cluster cannot be determined", r.Dir, e.Name(), nodedir.SpecFile),
				"Nothing was changed. Restore "+nodedir.SpecFile+", or inspect the contents and move them elsewhere.")
		}
	}
	return nil
}

// configuration returns an error if engine.json belongs to another cluster or was not written by the agent. known
// indicates that the node's spec exists, which proves ownership.
func (r Removal) configuration(etc nodedir.EngineFiles, known bool) error {
	path := filepath.Join(etc.Dir, nodedir.EngineFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) || known {
		return nil
	}
	var f engineconfig.File
	if err == nil {
		err = json.Unmarshal(b, &f)
	}
	switch {
	case err != nil:
		return r.refuse(fmt.Sprintf("an engine configuration exists, but its cluster cannot be determined: %s: %v", path, err), "Nothing was changed. Inspect it and move it elsewhere.")
	case f.Cluster.ID != r.ClusterID:
		return r.refuse(fmt.Sprintf("%s belongs to the cluster %q (%s), not to %s", path, f.Cluster.Name, f.Cluster.ID, r.ClusterID),
			"Nothing was changed. Specify the ID of the cluster that the node belongs to.")
	}
	return nil
}

func (r Removal) host() disk.Host {
	return disk.Host{Roots: blockdev.Host(), StateDir: r.Dir}
}

// check returns an error if a disk or mount does not belong to the node. It changes nothing.
func (r Removal) check(ctx context.Context, disks []disk.Disk) error {
	for _, d := range disks {
		o, err := disk.Find(ctx, r.host(), d)
		if refusals := disk.Refusals(err); len(refusals) > 0 {
			return r.Refusal(refusals...)
		}
		if err != nil {
			return err
		}
		if o != nil && slices.ContainsFunc(o.Mounts, func(point string) bool { return point != d.Mount }) {
			return r.refuse(fmt.Sprintf("%s is mounted on %s, but the agent did not mount it", o.Device, strings.Join(o.Mounts, ", ")), "Unmount it and try again; nothing was changed.")
		}
		m, ok, err := mountOn(d.Mount)
		if err != nil {
			return err
		}
		if ok && (o == nil || m.MajMin() != o.Number) {
			return r.refuse(fmt.Sprintf("%s (%s) is mounted on %s, which is not the node's disk", m.Source, m.MajMin(), d.Mount), "Unmount it and try again; nothing was changed.")
		}
	}
	return nil
}

// mountOn returns the mount at a mount point, if there is one.
func mountOn(point string) (mountinfo.Mount, bool, error) {
	table, err := mountinfo.Read()
	if err != nil {
		return mountinfo.Mount{}, false, err
	}
	m, ok := table.Of(point)
	return m, ok && m.Point == point, nil
}

// stop stops and disables a service.
func (r Removal) stop(ctx context.Context, unit string) error {
	ctx, cancel := context.WithTimeout(ctx, removeStop)
	defer cancel()
	var sys units.Local
	out, err := sys.Run(ctx, "systemctl", "show", "--property=ActiveState,UnitFileState", "--", unit)
	if err != nil {
		return err
	}
	rests := strings.Contains(out, "ActiveState=inactive") || strings.Contains(out, "ActiveState=failed")
	if !rests || strings.Contains(out, "UnitFileState=enabled") {
		r.Report("stop and disable " + unit)
		if _, err := sys.Run(ctx, "systemctl", "disable", "--now", unit); err != nil {
			return err
		}
	}
	if unit != units.EngineUnit {
		return nil
	}
	pids, err := supervise.Processes(ctx, sys, unit)
	if err != nil {
		return err
	}
	if len(pids) > 0 {
		return r.refuse(fmt.Sprintf("the engine was stopped, but process %v has not exited: it is blocked on disk I/O", pids),
			"Check the node's disks, and try again when the process has exited.")
	}
	return nil
}

// lockAgentDir takes the agent lock. The agent's unit is already stopped, but an agent may have been started manually.
func (r Removal) lockAgentDir() (done func(), err error) {
	if _, err := os.Stat(r.Dir); errors.Is(err, os.ErrNotExist) {
		return func() {}, nil
	}
	f, err := nodedir.Lock(r.Dir)
	if err != nil {
		return nil, err
	}
	return func() { _ = f.Close() }, nil
}

func (r Removal) unmount(ctx context.Context, d disk.Disk) error {
	name := units.MountName(d.Mount)
	_, mounted, err := mountOn(d.Mount)
	if err != nil {
		return err
	}
	if mounted {
		r.Report("unmount " + d.Mount)
		bounded, cancel := context.WithTimeout(ctx, removeStop)
		defer cancel()
		if _, err := (units.Local{}).Run(bounded, "systemctl", "stop", name); err != nil {
			return fmt.Errorf("unmount %s, which is still in use (see fuser -vm %s): %w", d.Mount, shell.Word(d.Mount), err)
		}
		if _, mounted, err = mountOn(d.Mount); err != nil {
			return err
		}
		if mounted { // mounted manually, without a unit
			if err := unix.Unmount(d.Mount, unix.UMOUNT_NOFOLLOW); err != nil {
				return fmt.Errorf("unmount %s: %w", d.Mount, err)
			}
		}
	}
	if _, err := os.Stat(d.Mount); err == nil {
		r.Report("left: " + d.Mount + ", the mount point, which may predate the node")
	}
	return nil
}

// units removes the node's unit files. The agent's unit is removed only if agent is set.
func (r Removal) units(ctx context.Context, agent bool) error {
	var sys units.Local
	set := units.Nothing(agent)
	is, err := sys.Observe(ctx, set)
	if err != nil {
		return err
	}
	actions, err := units.MakePlan(set, is)
	if err != nil {
		return err
	}
	return units.Do(ctx, sys, actions, func(a units.Action) {
		if a.Kind != units.NeedRestart {
			r.Report(strings.TrimSpace(string(a.Kind) + " " + a.Target))
		}
	})
}

// leftDirectories reports the directories that remain because they are not on a disk of the spec.
func (r Removal) leftDirectories(spec *agentapi.Spec) {
	for _, w := range r.Directories(spec) {
		if _, err := os.Stat(w.Path); err == nil && w.Mount == "" {
			r.Report("left: " + w.Path + ", a directory that is not on a disk of the node; remove it manually if it is not needed")
		}
	}
}

// removeRecords removes the agent's records by name, and the directory if it is then empty. The claim and any foreign files
// remain.
func (r Removal) removeRecords() error {
	entries, err := os.ReadDir(r.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	ours := func(e os.DirEntry) bool { return slices.Contains(records, strings.TrimSuffix(e.Name(), ".new")) }
	if slices.ContainsFunc(entries, ours) {
		r.Report("remove the records in " + r.Dir)
	}
	for _, name := range records {
		path := filepath.Join(r.Dir, name)
		remove := func() error { return shred(path, nil) }
		if name == nodedir.SpecFile {
			remove = r.retireSpec
		}
		if err := shred(path+".new", nil); err != nil {
			return err
		}
		if err := remove(); err != nil {
			return err
		}
	}
	return removeNamed(r.Dir)
}

func (r Removal) retireSpec() error {
	err := os.Rename(filepath.Join(r.Dir, nodedir.SpecFile), filepath.Join(r.Dir, retiredSpec))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(r.Dir)
}

// removeNamed erases the named files from dir, and dir itself if it is then empty.
func removeNamed(dir string, names ...string) error {
	for _, name := range names {
		if err := shred(filepath.Join(dir, name), nil); err != nil {
			return err
		}
	}
	if err := os.Remove(dir); err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ENOTEMPTY) {
		return err
	}
	return nil
}

// removeEngineFiles removes the files that the agent wrote for the engine, and their directory if it is then empty.
func removeEngineFiles(at nodedir.EngineFiles) error {
	var certs []string
	n := pki.Dir(at.Certs()).Node()
	for _, path := range []string{n.CA, n.Cert, n.Key, pki.Dir(at.Certs()).SignerKey()} {
		name := filepath.Base(path)
		certs = append(certs, name, name+".new")
	}
	if err := removeNamed(at.Certs(), certs...); err != nil {
		return err
	}
	return removeNamed(at.Dir, nodedir.EngineFile, nodedir.EngineFile+".new", agentapi.EngineTokenFile, agentapi.EngineTokenFile+".new",
		agenttokens.File, agenttokens.File+".new")
}
