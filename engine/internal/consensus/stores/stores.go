// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package stores manages the disks of a server: it locks the stores, opens their side disks, and opens each store's raft
// log behind a failover log. It applies the cluster's storage settings to all logs, and caches them for the next start.
//
// A store holds its identity (package store) and raft/<partition>/. A side disk, or another store, holds the log's journal
// in side/<store>/<partition>/. Status and metrics come from memory, so they are available while every disk hangs.
package stores

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// ErrOrder means that a store holds the log of another partition than its position selects. Starting anyway would
// bootstrap an empty log next to the old one, and lose votes and acknowledged entries.
var ErrOrder = errors.New("stores are missing or not in their original order")

// A Set is the locked stores of a node, with their side disks.
type Set struct {
	cfg    Options
	log    hclog.Logger
	stores []*openStore
	sides  map[string]*side // by path; constant after OpenSides
	limits atomic.Pointer[limits]
	logs   limitedLogs
	cache  *settingsCache
	disks  *diskWatch // nil before Start
}

// Lock verifies that the stores belong to this node, and locks them. It writes nothing.
func Lock(o Options) (_ *Set, err error) {
	set := &Set{cfg: o, log: o.Logger}
	defer func() {
		if err != nil {
			err = errors.Join(err, set.Unlock(context.Background()))
		}
	}()
	for _, s := range o.Stores {
		st, err := openStoreDir(s, &o)
		if err != nil {
			return nil, fmt.Errorf("store %s: %w", s.Path, err)
		}
		set.stores = append(set.stores, st)
	}
	set.limits.Store(new(limitsOf(set.CachedSettings(), o.defaults())))
	set.cache = newSettingsCache(set.stores, set.log)
	if err := set.checkOrder(); err != nil {
		return nil, err
	}
	return set, nil
}

// ID returns the ID of the first store.
func (set *Set) ID() string { return set.stores[0].id.StoreID }

// FirstBelowFloor returns the position of the first store whose log may be below formatlevel.Floor, or -1. No server of an older
// release can serve the other logs.
func (set *Set) FirstBelowFloor() int {
	return slices.IndexFunc(set.stores, func(st *openStore) bool {
		has, err := st.partitions()
		return st.id.Level < formatlevel.Floor && (len(has) > 0 || err != nil)
	})
}

// AwaitSetup reports whether the cluster's setup was not known to be complete when this process started.
func (set *Set) AwaitSetup() bool { return set.stores[0].id.AwaitSetup }

// CachedSettings returns the cluster's settings as the previous process cached them.
func (set *Set) CachedSettings() map[string]string { return set.stores[0].id.Settings }

// DefaultSettings returns the values of the settings that the cluster does not set.
func (set *Set) DefaultSettings() map[string]string { return set.cfg.defaults() }

// Start starts to cache settings and to poll the disks. Call it after all logs are open.
// level returns the format level of a store's partition from memory, or 0 while that is unknown.
func (set *Set) Start(level func(store int) uint64) {
	set.cache.start(level)
	set.disks = set.watchDisks()
}

// Stop reverses Start. It returns an error if a write is still in progress when ctx is done.
func (set *Set) Stop(ctx context.Context) error {
	if set.disks != nil {
		set.disks.close()
	}
	return set.cache.close(ctx)
}

// Unlock closes the side disks and releases the stores. Nothing may write to them any more.
func (set *Set) Unlock(ctx context.Context) error {
	var errs []error
	for _, s := range set.sides {
		errs = append(errs, s.disk.Close(ctx))
	}
	for _, s := range set.stores {
		errs = append(errs, s.lock.Close())
	}
	return errors.Join(errs...)
}

// openStore is a store that this node has locked.
type openStore struct {
	cfg   Store
	id    store.Identity
	lock  *store.Lock
	mount mountinfo.Mount // as it was at the start
	size  atomic.Pointer[space.Size]

	joining atomic.Bool // its identity does not record yet that its new server has a log
}

// openStoreDir verifies that the directory belongs to this node, and locks it.
func openStoreDir(s Store, cfg *Options) (*openStore, error) {
	id, lock, err := store.Open(s.Path, store.Identity{
		Cluster: cfg.Cluster, ClusterID: cfg.ClusterID, Node: cfg.Node, NodeID: cfg.NodeID, StoreID: s.ID,
	})
	if err != nil {
		return nil, err
	}
	st := &openStore{cfg: s, id: id, lock: lock}
	st.size.Store(&space.Size{})
	if st.mount, err = mountinfo.MountOf(s.Path); err != nil {
		// This affects only the status.
		cfg.Logger.Warn("cannot determine the store's device", "store", s.Path, "error", err)
	}
	return st, nil
}

// checkOrder returns ErrOrder if a store holds another partition than its position selects.
func (set *Set) checkOrder() error {
	for i, st := range set.stores {
		want := store.PartitionName(i)
		has, err := st.partitions()
		if err != nil {
			return fmt.Errorf("store %s: %w", st.cfg.Path, err)
		}
		for _, name := range has {
			if name != want {
				return fmt.Errorf("%w: %s holds the log of partition %q, but as store %d of %d it would be assigned %q. Nothing was changed; list the stores in their original order",
					ErrOrder, st.cfg.Path, name, i+1, len(set.stores), want)
			}
		}
	}
	return nil
}

// partitions returns the partitions whose log the store holds or held, according to its identity and its directories.
func (s *openStore) partitions() ([]string, error) {
	has := slices.Clone(s.id.Bootstrapped)
	entries, err := os.ReadDir(filepath.Join(s.cfg.Path, "raft"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if e.IsDir() && partitionRE.MatchString(e.Name()) && !slices.Contains(has, e.Name()) {
			has = append(has, e.Name())
		}
	}
	return has, nil
}

// partitionRE matches the results of store.PartitionName.
var partitionRE = lazyregexp.New(`^(default|p[1-9][0-9]*)$`)

func (s *openStore) majMin() string {
	if s.mount.Point == "" {
		return ""
	}
	return s.mount.MajMin()
}

// describeDevice returns a store's device for use in a message.
func (s *openStore) describeDevice() string {
	if s.mount.Point == "" {
		return "device unknown"
	}
	return s.mount.Device() + " on " + s.mount.Point
}

// Store is one store of the node.
type Store struct {
	Path string
	// ID must match the identity file. If it is empty, the file's ID is used.
	ID    string
	Attrs []string
}

// Failover is wal_failover: where a store's log writes while its disk hangs.
type Failover struct {
	Mode string // side-disk | among-stores | disabled
	Path string // for side-disk: an existing directory on a separate disk
	// SpareDisk means that the node has a disk that its logs could fail over to. The status reports it if Mode is disabled.
	SpareDisk bool
	// PrevPaths are directories that logs failed over to before. Their journals are replayed at the start, and not used
	// afterwards.
	PrevPaths []string
	// JournalFileSize and JournalBudget limit a log's journal on the side disk, in bytes. 0 selects the default file
	// size of package failover, and a journal that may fill the side disk up to a reserve.
	JournalFileSize, JournalBudget int64
}

// Options configure a Set.
type Options struct {
	Cluster, ClusterID, Node, NodeID string
	Stores                           []Store
	Failover                         Failover
	LogStore                         options.RaftLogStore
	ConvertLog                       bool
	// MaxSyncDefault is storage.max_sync_duration while the cluster does not set it; 0 selects the built-in default.
	MaxSyncDefault time.Duration
	OpenTimeout    time.Duration
	Disks          Disks
	// Fatal is called when a disk has hung for too long. The node must exit.
	Fatal func(error)
	// Endure reports whether a log continues beyond storage.max_sync_duration. It may block until ctx is done.
	Endure func(ctx context.Context, s failover.Stall) bool
	Logger hclog.Logger
}

// Disks opens the files of a node's logs. Implementations are safe for concurrent use.
type Disks interface {
	// FS returns the file system of dir, which is on a store or a side disk.
	FS(dir string) vfs.FS
	// OpenLog opens the log in dir, as logstore.Open does.
	OpenLog(dir string, o logstore.Options) (s logstore.Store, warning string, err error)
}

// A Converter is a Disks that can move a log to another backend.
type Converter interface {
	// ConvertLog moves the log in dir, as logstore.Convert does.
	ConvertLog(ctx context.Context, dir string, o logstore.Options) (logstore.Conversion, error)
}

// OSDisks are the disks of the operating system.
type OSDisks struct{}

// FS implements Disks.
func (OSDisks) FS(string) vfs.FS { return vfs.OS{} }

// OpenLog implements Disks.
func (OSDisks) OpenLog(dir string, o logstore.Options) (logstore.Store, string, error) {
	return logstore.Open(dir, o)
}

// ConvertLog implements Converter.
func (OSDisks) ConvertLog(ctx context.Context, dir string, o logstore.Options) (logstore.Conversion, error) {
	return logstore.Convert(ctx, dir, o)
}
