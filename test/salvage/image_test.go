// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package salvage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

var backends = []string{baddisk.WAL, baddisk.BoltDB}

// The directories of server a in package cluster.
const (
	storeDir = "a1"
	sideDir  = "a-side"
)

// An image is the disks of a single server that lost power while its data disk hung. It has two snapshots, a log that starts
// before the older one, several terms, and entries that only the journal has.
type image struct {
	files  map[string][]byte // by relative path
	writes []write
	// The indexes of the last write before the snapshots stopped, before the disk hung, and of all.
	snapshotted, logged, last uint64
}

// A write was acknowledged at an index. An empty value deletes the key.
type write struct {
	index      uint64
	key, value string
}

// images has one image per backend. The tests that use it do not run in parallel.
var images = map[string]*image{}

func imageOf(t *testing.T, backend string) *image {
	t.Helper()
	if images[backend] == nil {
		virtual.Test(t, func(t *testing.T) { images[backend] = record(t, backend) })
	}
	return images[backend]
}

func record(t *testing.T, backend string) *image {
	im := &image{}
	dir := t.TempDir()
	c := cluster.New(t, cluster.Options{Servers: 1, Side: true, Dir: dir, Configure: func(cfg *node.Config) {
		cfg.RaftLogStore.Backend = backend
		cfg.Timing.SnapshotThreshold, cfg.Timing.TrailingLogs, cfg.Timing.SnapshotInterval = 20, 40, 20*time.Millisecond
		if im.snapshotted > 0 {
			cfg.Timing.SnapshotThreshold = 1 << 20
		}
	}})
	c.Leader("default")
	for snapshotIndex(dir) < 70 {
		im.churn(t, c, 2)
		time.Sleep(time.Second) // virtual: the number of trailing entries follows the length of the log with a delay
	}
	im.snapshotted = im.writes[len(im.writes)-10].index // the last writes may have overlapped with the snapshot
	c.Stop("a")
	c.Start("a")
	c.Leader("default")
	im.mark(t, c, baddisk.ClosedSegment)
	if backend == baddisk.WAL {
		for i := range 3 { // they fill the segment
			im.write(t, c, "large", strings.Repeat(fmt.Sprint(i), 400<<10))
		}
		im.write(t, c, "large", "")
	}
	im.mark(t, c, baddisk.LogOf(backend))
	im.logged = im.last
	time.Sleep(time.Second) // virtual: the spare segment and the durable end are written in the background
	c.Data("a").Freeze()
	im.mark(t, c, baddisk.Journal)
	im.files = readTree(t, dir)
	c.Thaw()
	return im
}

func snapshotIndex(dir string) (newest int) {
	paths, _ := filepath.Glob(filepath.Join(dir, storeDir, "raft/default/snapshots/*/meta.crc"))
	for _, path := range paths {
		var term, index int
		_, _ = fmt.Sscanf(filepath.Base(filepath.Dir(path)), "%d-%d", &term, &index)
		newest = max(newest, index)
	}
	return newest
}

// mark writes the marker of a kind of file, with more than a block of other entries on either side.
func (im *image) mark(t *testing.T, c *cluster.Cluster, f baddisk.File) {
	im.churn(t, c, 15)
	im.write(t, c, f.Name, f.Marker)
	im.churn(t, c, 15)
}

// churn creates, overwrites and deletes keys.
func (im *image) churn(t *testing.T, c *cluster.Cluster, count int) {
	for range count {
		n := len(im.writes)
		im.write(t, c, fmt.Sprint("key/", n%47), strings.Repeat(fmt.Sprint(n, " "), n%5*50))
	}
}

func (im *image) write(t *testing.T, c *cluster.Cluster, key, value string) {
	cmd := kv.Command{Op: kv.OpPut, Key: key, Value: []byte(value)}
	if value == "" {
		cmd.Op = kv.OpDelete
	}
	result, err := c.Node("a").Apply(t.Context(), "default", cmd)
	must(t, err)
	im.last = result.Index
	im.writes = append(im.writes, write{result.Index, key, value})
}

// stateAt returns the last write of each key that existed at an index.
func (im *image) stateAt(index uint64) map[string]write {
	state := map[string]write{}
	for _, w := range im.writes {
		if w.index <= index {
			state[w.key] = w
		}
	}
	maps.DeleteFunc(state, func(_ string, w write) bool { return w.value == "" })
	return state
}

// unpack returns a new directory with the image's files.
func (im *image) unpack(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range im.files {
		path := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must(t, os.WriteFile(path, content, 0o600))
	}
	return dir
}

func readTree(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[name], err = os.ReadFile(filepath.Join(dir, name))
		}
		return err
	}))
	return files
}

func optionsFor(dir string) offline.SalvageOptions {
	return offline.SalvageOptions{Paths: []string{filepath.Join(dir, storeDir)}, Sides: []string{filepath.Join(dir, sideDir)}}
}

// salvage salvages an unpacked image, and checks that it only reads and that the archive is a true state. A fault of a whole disk
// affects only the other calls, so this covers those faults too.
func (im *image) salvage(t *testing.T, dir string, o offline.SalvageOptions) *offline.SalvagedPartition {
	t.Helper()
	defer iohook.Install(dir, func(call iohook.Call) error {
		if call.Op != iohook.Read {
			t.Errorf("it calls %s on %s", call.Op, call.Path)
		}
		return errors.Join(baddisk.ReadOnly.Refusal(call), baddisk.CheckReadCall(call))
	})()
	found, err := offline.Salvage(t.Context(), o)
	must(t, err)
	p := found.Partitions[0]
	t.Logf("index %d of %d; entry %d, missing %v, end known %v, damage %v", p.Index, im.last, p.Entry, p.Missing, p.EndKnown, p.Damage)
	if found.Empty() {
		return p
	}
	got := map[string]write{}
	meta, err := offline.ReadArchiveKeys(archiveOf(t, found), "default", func(e *kv.Entry, _ bool) {
		got[e.Key] = write{e.ModifyIndex, e.Key, string(e.Value)}
	})
	must(t, err)
	if meta.Index != p.Index || int(p.Keys) != len(got) || meta.Incomplete == found.Complete {
		t.Errorf("the archive is %+v, but the report %+v", meta, p)
	}
	if !maps.Equal(got, im.stateAt(p.Index)) {
		t.Errorf("the archive differs from the state at index %d", p.Index)
	}
	return p
}

func archiveOf(t *testing.T, found *offline.Salvaged) *bytes.Reader {
	t.Helper()
	var archive bytes.Buffer
	must(t, found.WriteArchive(&archive))
	return bytes.NewReader(archive.Bytes())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
