// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package salvage

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

func TestMissingSideDisk(t *testing.T) {
	im := imageOf(t, baddisk.WAL)
	dir := im.unpack(t)
	p := im.salvage(t, dir, offline.SalvageOptions{Paths: optionsFor(dir).Paths})
	if p.EndKnown || !p.JournalMissing || p.Index < im.logged {
		t.Errorf("got %+v", p)
	}
}

func TestOmittedChanges(t *testing.T) {
	im := imageOf(t, baddisk.BoltDB)
	dir := im.unpack(t)
	damage(t, dir, baddisk.LogOf(baddisk.BoltDB), baddisk.FlippedBit)
	p := im.salvage(t, dir, optionsFor(dir))
	var got, want []string
	for _, c := range p.Changes {
		got = append(got, c.Name)
	}
	for _, w := range im.writes {
		if w.index > p.Index+1 {
			want = append(want, w.key)
		}
	}
	if len(p.Unreadable) != 1 || p.Unreadable[0].Last != p.Entry+1 || !slices.Equal(got, want) {
		t.Errorf("got %+v, want one unreadable entry and the keys %q", p, want)
	}
}

func TestCompactedEntriesReplaceSnapshots(t *testing.T) {
	im := imageOf(t, baddisk.WAL)
	dir := im.unpack(t)
	must(t, os.RemoveAll(filepath.Join(dir, storeDir, "raft/default/snapshots")))
	if p := im.salvage(t, dir, optionsFor(dir)); !p.Complete() || p.Index != im.last {
		t.Errorf("got %+v", p)
	}
}

// An archive with an empty partition would delete the data of the cluster that it is restored into.
func TestNothingLeft(t *testing.T) {
	im := imageOf(t, baddisk.BoltDB)
	dir := im.unpack(t)
	must(t, os.RemoveAll(filepath.Join(dir, storeDir, "raft/default/snapshots")))
	p := im.salvage(t, dir, optionsFor(dir))
	if p.Salvaged || p.Missing.First != 1 || len(p.Unreadable) != 1 {
		t.Errorf("got %+v", p)
	}
}

// Another attempt can recover the entries, so the archive must not just omit them.
func TestMissingPermissionIsNotDamage(t *testing.T) {
	for _, backend := range backends {
		dir := imageOf(t, backend).unpack(t)
		for _, suffix := range []string{".db", ".jnl", "state.bin", "fence"} {
			remove := iohook.Install(dir, func(call iohook.Call) error {
				if strings.HasSuffix(call.Path, suffix) {
					return syscall.EACCES
				}
				return nil
			})
			_, err := offline.Salvage(t.Context(), optionsFor(dir))
			remove()
			if !errors.Is(err, syscall.EACCES) {
				t.Errorf("%s, %s: %v", backend, suffix, err)
			}
		}
	}
}

func TestSetAsideWithJournal(t *testing.T) {
	im := imageOf(t, baddisk.WAL)
	dir := im.unpack(t)
	const stamp = "20270101T000000.000Z"
	partition := filepath.Join(dir, storeDir, "raft/default")
	aside := filepath.Join(dir, storeDir, "corrupt", stamp+"-default", "default")
	journal := filepath.Join(dir, sideDir, "side/store-a1/default")
	must(t, os.MkdirAll(filepath.Dir(aside), 0o700))
	must(t, os.Rename(partition, aside))
	must(t, os.Rename(journal, journal+".corrupt-"+stamp))
	must(t, os.Mkdir(partition, 0o700))
	o := optionsFor(dir)
	found, err := offline.Salvage(t.Context(), o)
	must(t, err)
	if !found.Empty() || !slices.Equal(found.SetAside, []string{aside}) {
		t.Errorf("the store yields %+v", found.Report)
	}
	for _, o.Paths[0] = range []string{aside, filepath.Dir(aside)} {
		if p := im.salvage(t, dir, o); !p.Complete() || p.Index != im.last || len(p.Damage) > 0 {
			t.Errorf("%s yields %+v", o.Paths[0], p)
		}
	}
}

// TestPartitionsAreRestored salvages a quarantined server of three, which has two stores.
func TestPartitionsAreRestored(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		partitions := []string{"default", "p2"}
		c := cluster.New(t, cluster.Options{Stores: 2})
		put := func(value string) {
			for _, name := range partitions {
				_, err := c.Node(c.Leader(name)).Apply(t.Context(), name, kv.Command{Op: kv.OpPut, Key: "k", Value: []byte(value + name)})
				must(t, err)
			}
		}
		// A consistent snapshot waits until the server has every write.
		wantAt := func(server, value string) {
			archive, _, err := c.Node(server).Archive(t.Context(), "", node.Consistent)
			must(t, err)
			defer archive.Close()
			var saved strings.Builder
			_, err = archive.WriteTo(&saved)
			must(t, err)
			for _, name := range partitions {
				var got string
				_, err = offline.ReadArchiveKeys(strings.NewReader(saved.String()), name, func(e *kv.Entry, _ bool) { got = string(e.Value) })
				if err != nil || got != value+name {
					t.Fatalf("%s has %q in %s: %v", server, got, name, err)
				}
			}
		}
		put("old")
		wantAt("a", "old")
		stores := c.Config("a").Stores
		o := offline.SalvageOptions{Paths: []string{stores[1].Path, stores[0].Path}}
		if _, err := offline.Salvage(t.Context(), o); !errors.Is(err, store.ErrLocked) {
			t.Fatalf("a running server: %v", err)
		}
		c.Stop("a")
		must(t, os.WriteFile(filepath.Join(stores[0].Path, "raft/default/diverged.json"), []byte(`{"version": 1}`), 0o600))
		put("new")

		found, err := offline.Salvage(t.Context(), o)
		must(t, err)
		if p := found.Partitions[0]; !found.Complete || !p.Quarantined || p.Unconfirmed.Len() != p.Entry {
			t.Errorf("got %+v", p)
		}
		must(t, c.Node("b").Restore(t.Context(), archiveOf(t, found), node.RestoreOptions{}))
		wantAt("c", "old")

		must(t, store.Rewrite(stores[1].Path, store.Identity{ClusterID: "another"}))
		if _, err := offline.Salvage(t.Context(), o); err == nil {
			t.Error("it combines the stores of two clusters")
		}
	})
}
