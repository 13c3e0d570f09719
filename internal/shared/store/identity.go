// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// FileName is the identity file's name in a store's directory.
const FileName = "holdfast-store.json"

const (
	formatMagic = "holdfast-store"
	// formatVersion is what is written. Version 1, which releases up to 0.6.0 wrote, only lacks the ServerID.
	formatVersion = 2
)

var (
	// ErrNoIdentity is returned by Read and Check for a missing or empty directory, which Create can initialize.
	ErrNoIdentity = errors.New("the store is not initialized")
	// ErrForeign is returned for a directory that belongs to another cluster,
	// node or store, or holds files but no identity.
	ErrForeign = errors.New("the directory does not belong to this store")
	// ErrCorrupt is returned for an identity file that is unreadable, malformed, fails its checksum or was deleted.
	ErrCorrupt = errors.New("the identity file is corrupt")
	// ErrVersion is returned for an identity file of a newer Holdfast.
	ErrVersion = errors.New("the identity file was written by a newer version")
	// ErrExists is returned by Create if the directory already has an identity.
	ErrExists = errors.New("the directory already has an identity")
	// ErrLocked is returned by Open while another engine has the store open.
	ErrLocked = errors.New("the store is in use by another engine")
)

// Identity identifies a store and the node and cluster that it belongs to.
type Identity struct {
	Cluster string `json:"cluster"`
	// ClusterID is empty while the server is looking for its cluster. Such a store has no log, and Assign may change it.
	ClusterID string `json:"cluster_id"`
	Node      string `json:"node"`
	NodeID    string `json:"node_id"`
	StoreID   string `json:"store_id"`
	// Bootstrapped lists the partitions whose raft log was initialized in this store. If such a log is empty, it was
	// lost.
	Bootstrapped []string `json:"bootstrapped,omitempty"`
	// New means that the store was created before any server of the cluster had run, so a majority may bootstrap the
	// log. It is cleared by the bootstrap.
	New bool `json:"new,omitempty"`
	// AwaitSetup means that the server accepts no clients until the cluster's settings are first written.
	AwaitSetup bool `json:"await_setup,omitempty"`
	// Replaces is the ID of the lost store that this one replaces.
	Replaces string `json:"replaces,omitempty"`
	// ServerID is the store's server ID in its partition, if it joined an existing cluster. If it is empty, the node's
	// name is used.
	ServerID string `json:"server_id,omitempty"`
	// Settings are the cluster settings as this node last applied them. The storage settings are needed before the log
	// that holds them can be read.
	Settings map[string]string `json:"settings,omitempty"`
	// Level is the highest format level that this server has applied, or 0 if that was never recorded. It shows
	// which versions can open the store while no engine runs.
	Level uint64 `json:"level,omitempty"`
	// Defaults is 0 if a host agent or a release up to 0.5.0 created the store. In the second case, a server of consul agent
	// keeps the stricter checks of that release.
	Defaults int `json:"defaults,omitempty"`
}

// envelope is the file's format. The checksum covers the identity without white space, so that the file can be indented
// for readability.
type envelope struct {
	Format   string          `json:"format"`
	Version  int             `json:"version"`
	Identity json.RawMessage `json:"identity"`
	CRC32C   string          `json:"crc32c"`
}

// PartitionName returns the name of the partition in a node's i-th store.
func PartitionName(i int) string {
	if i == 0 {
		return "default"
	}
	return fmt.Sprintf("p%d", i+1)
}

// Is reports whether the store has the given ID or replaces the store with that ID. An empty id matches any store.
func (i Identity) Is(id string) bool {
	return id == "" || i.StoreID == id || i.Replaces == id
}

// Create initializes a store in dir by durably writing its identity. It creates dir and its parents with mode 0700 if
// needed. It rejects a directory that contains anything but lost+found, and leaves it unchanged.
func Create(dir string, id Identity) error { return CreateBeside(dir, id, nil) }

// CreateBeside is Create for a directory that may contain the entries for which own is true. See ReadBeside.
func CreateBeside(dir string, id Identity, own func(name string) bool) error {
	switch _, err := ReadBeside(dir, own); {
	case err == nil:
		return fmt.Errorf("creating a store in %s: %w", dir, ErrExists)
	case !errors.Is(err, ErrNoIdentity):
		return fmt.Errorf("creating a store in %s: %w", dir, err)
	}
	if err := mkdirAll(dir); err != nil {
		return fmt.Errorf("creating a store in %s: %w", dir, err)
	}
	if err := write(dir, id); err != nil {
		return fmt.Errorf("creating a store in %s: %w", dir, err)
	}
	return nil
}

// Assign durably gives a store that belongs to no cluster the cluster and the node of id, under the store's lock. It keeps
// the store's own ID and defaults, and does not change a store that has a cluster.
func Assign(dir string, id Identity) (err error) {
	if was, err := Read(dir); err != nil || was.ClusterID != "" {
		return err
	}
	lock, err := LockDir(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	was, err := Read(dir) // another engine may have been first
	if err != nil || was.ClusterID != "" {
		return err
	}
	id.StoreID, id.Defaults = was.StoreID, was.Defaults
	return write(dir, id)
}

// Read returns the identity of the store in dir.
func Read(dir string) (Identity, error) { return ReadBeside(dir, nil) }

// ReadBeside is Read for a directory in which the node keeps something else, such as its log file. The entries for which own is
// true do not make the directory foreign. own may be nil.
func ReadBeside(dir string, own func(name string) bool) (Identity, error) {
	data, err := vfs.ReadAll(vfs.OS{}.Open, filepath.Join(dir, FileName))
	if unreadable, ok := errors.AsType[*vfs.CorruptError](err); ok {
		// The result is not a vfs.CorruptError: setting a partition aside would not repair this file.
		return Identity{}, fmt.Errorf("%s: %w: %w", unreadable.Path, ErrCorrupt, unreadable.Err)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{}, noIdentity(dir, own)
	}
	if err != nil {
		return Identity{}, fmt.Errorf("reading the store's identity: %w", err)
	}
	id, err := decode(data)
	if err != nil {
		return Identity{}, fmt.Errorf("%s: %w", filepath.Join(dir, FileName), err)
	}
	return id, nil
}

// Scrub verifies the identity file of an open store, from the disk rather than the page cache. It returns a
// *vfs.CorruptError if the file is corrupt or missing.
func Scrub(dir string) error {
	path := filepath.Join(dir, FileName)
	data, err := vfs.ReadAll(vfs.OSUncached, path)
	if err != nil {
		return vfs.RequiredError(path, err)
	}
	_, err = decode(data)
	if err != nil {
		return &vfs.CorruptError{Path: path, Err: err}
	}
	return nil
}

// Rewrite durably replaces a corrupt identity file. The caller holds the store's lock.
func Rewrite(dir string, id Identity) error { return write(dir, id) }

// noIdentity returns the error for a directory without an identity file: ErrNoIdentity if it is empty, ErrCorrupt if it
// was a store, and otherwise ErrForeign.
func noIdentity(dir string, own func(name string) bool) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var names []string
	for _, e := range entries {
		if n := e.Name(); n != "lost+found" && n != LockName && n != tmpName {
			names = append(names, n)
		}
	}
	locked := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == LockName })
	lineages, _ := fs.Glob(os.DirFS(dir), "raft/*/lineage.json") // the pattern is valid
	if len(lineages) > 0 || (locked && slices.Contains(names, "raft")) {
		return fmt.Errorf("%s: %w: it is missing, but an engine has kept a log here", filepath.Join(dir, FileName), ErrCorrupt)
	}
	if own != nil {
		names = slices.DeleteFunc(names, own)
	}
	if len(names) == 0 {
		return fmt.Errorf("%s: %w", dir, ErrNoIdentity)
	}
	shown := names[:min(len(names), 3)]
	return fmt.Errorf("%w: %s has no %s but contains %s (%d entries): empty it manually if it is not needed, or choose another directory",
		ErrForeign, dir, FileName, strings.Join(shown, ", "), len(names))
}

// Check returns the identity of the store in dir if it matches want, or replaces that store. An empty want.StoreID
// matches any store. Check changes nothing.
func Check(dir string, want Identity) (Identity, error) {
	got, err := Read(dir)
	if err != nil {
		return Identity{}, err
	}
	for _, f := range []struct{ field, got, want string }{
		{"cluster", got.Cluster, want.Cluster},
		{"cluster_id", got.ClusterID, want.ClusterID},
		{"node", got.Node, want.Node},
		{"node_id", got.NodeID, want.NodeID},
		{"store_id", got.StoreID, want.StoreID},
	} {
		if f.got != f.want && (f.field != "store_id" || !got.Is(want.StoreID)) {
			return Identity{}, fmt.Errorf("%w: %s records %s %q, but this one is %q: nothing was changed; use this node's directory, or an empty one",
				ErrForeign, filepath.Join(dir, FileName), f.field, f.got, f.want)
		}
	}
	return got, nil
}

// MarkBootstrapped durably records that the log of a partition was initialized. The caller must hold the store's lock.
func MarkBootstrapped(dir, partition string) error {
	id, err := Read(dir)
	if err != nil {
		return err
	}
	if slices.Contains(id.Bootstrapped, partition) {
		return nil
	}
	id.Bootstrapped, id.New = append(id.Bootstrapped, partition), false
	slices.Sort(id.Bootstrapped)
	return write(dir, id)
}

// CacheSettings durably records the cluster settings if they have changed. The caller must hold the store's lock and
// serialize calls for a store. The call blocks while the disk hangs.
func CacheSettings(dir string, set map[string]string) error {
	id, err := Read(dir)
	if err != nil {
		return err
	}
	if maps.Equal(id.Settings, set) {
		return nil
	}
	id.Settings = set
	return write(dir, id)
}

// RecordLevel raises the recorded format level, durably. The conditions of CacheSettings apply.
func RecordLevel(dir string, level uint64) error {
	id, err := Read(dir)
	if err != nil || id.Level >= level {
		return err
	}
	id.Level = level
	return write(dir, id)
}

// MarkSetupComplete clears AwaitSetup, durably. The conditions of CacheSettings apply.
func MarkSetupComplete(dir string) error {
	id, err := Read(dir)
	if err != nil || !id.AwaitSetup {
		return err
	}
	id.AwaitSetup = false
	return write(dir, id)
}

// SetServerID durably records the server ID of a store that is not its node's first server. That server has had no log
// until MarkBootstrapped is called again. The caller must hold the store's lock.
func SetServerID(dir, server string) error {
	id, err := Read(dir)
	if err != nil {
		return err
	}
	id.ServerID = server
	id.Bootstrapped = nil
	return write(dir, id)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func encode(id Identity) ([]byte, error) {
	body, err := json.Marshal(id)
	if err != nil {
		return nil, err
	}
	b, err := json.MarshalIndent(envelope{Format: formatMagic, Version: formatVersion, Identity: body, CRC32C: checksum(body)}, "", "  ")
	if err != nil {
		return nil, err
	}
	return append(b, '\n'), nil
}

func checksum(body []byte) string {
	return fmt.Sprintf("%08x", crc32.Checksum(body, castagnoli))
}

func decode(data []byte) (Identity, error) {
	var e envelope
	if err := json.Unmarshal(data, &e); err != nil {
		return Identity{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	var body bytes.Buffer
	err := json.Compact(&body, e.Identity)
	sum := checksum(body.Bytes())
	switch {
	case e.Format != formatMagic:
		return Identity{}, fmt.Errorf("%w: format %q, want %q", ErrCorrupt, e.Format, formatMagic)
	case vfs.IsNewer(int64(e.Version), formatVersion, sum == e.CRC32C):
		return Identity{}, fmt.Errorf("%w: version %d, but this binary supports %d", ErrVersion, e.Version, formatVersion)
	case e.Version < 1 || e.Version > formatVersion:
		return Identity{}, fmt.Errorf("%w: its version field is damaged", ErrCorrupt)
	case err != nil:
		return Identity{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	case sum != e.CRC32C:
		return Identity{}, fmt.Errorf("%w: checksum %s, but the file records %q: it was edited or is corrupt", ErrCorrupt, sum, e.CRC32C)
	}
	var id Identity
	if err := json.Unmarshal(body.Bytes(), &id); err != nil {
		return Identity{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return id, nil
}

// slowestRead is the assumed minimum read rate of a working disk, in bytes of the store per second. Raft reads a
// snapshot twice, and reports no progress the first time.
const slowestRead = 10 << 20

// ReadTime returns how long a starting engine may take to read the logs and snapshots of the store in dir. Callers that
// wait for a start add it to their timeout. It blocks while the disk hangs.
func ReadTime(dir string) time.Duration {
	var size int64
	_ = filepath.Walk(filepath.Join(dir, "raft")+"/", func(_ string, info fs.FileInfo, _ error) error { // the engine reports unreadable files
		if info != nil {
			size += info.Size()
		}
		return nil
	})
	return time.Duration(size/slowestRead) * time.Second
}
