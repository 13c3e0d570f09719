// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package salvage

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

func damage(t *testing.T, dir string, f baddisk.File, fault baddisk.Fault) {
	t.Helper()
	disk := map[baddisk.Disk]string{baddisk.Data: storeDir, baddisk.Side: sideDir}[f.Disk]
	done, err := f.Damage(rand.New(rand.NewPCG(1, 2)), filepath.Join(dir, disk), fault, f.Marker)
	must(t, err)
	t.Log(done)
}

// least returns the index that a salvage must reach despite one fault.
func (im *image) least(f baddisk.File, fault baddisk.Fault) uint64 {
	marked := im.stateAt(im.last)[f.Name].index
	switch {
	case !f.Entries:
		return im.last
	case fault == baddisk.FlippedBit:
		return marked - 1
	case fault == baddisk.Deleted && f == baddisk.Journal:
		return im.logged
	case fault == baddisk.Deleted, fault == baddisk.Truncated && f.Backend == baddisk.BoltDB:
		return im.snapshotted
	}
	return marked - 15 // those that share its block
}

func TestEveryDamage(t *testing.T) {
	for _, backend := range backends {
		im := imageOf(t, backend)
		end := im.salvageIntact(t)
		for _, f := range baddisk.Files {
			if f.Backend != "" && f.Backend != backend {
				continue
			}
			for _, fault := range baddisk.FileFaults {
				t.Run(backend+"/"+f.Name+"/"+string(fault), func(t *testing.T) {
					dir := im.unpack(t)
					damage(t, dir, f, fault)
					p := im.salvage(t, dir, optionsFor(dir))
					if least := im.least(f, fault); p.Index < least {
						t.Errorf("it stops at index %d, but %d is intact", p.Index, least)
					}
					if p.EndKnown && max(p.Entry, p.Missing.Last) != end {
						t.Errorf("it reports the wrong end of a log with %d entries", end)
					}
					if !p.Complete() && (len(p.Damage) == 0 || f.Disposable) {
						t.Error("it reports a loss without a cause")
					}
				})
			}
		}
	}
}

// salvageIntact returns the last entry of the image.
func (im *image) salvageIntact(t *testing.T) uint64 {
	t.Helper()
	dir := im.unpack(t)
	p := im.salvage(t, dir, optionsFor(dir))
	if !p.Complete() || p.Index != im.last || p.Snapshot == 0 || p.Unconfirmed.Len() > 0 || len(p.Damage) > 0 {
		t.Fatalf("the intact image yields %+v", p)
	}
	if !maps.EqualFunc(im.files, readTree(t, dir), bytes.Equal) {
		t.Error("the files have changed")
	}
	return p.Entry
}

// FuzzSalvage damages up to eight files of an image. Each pair of bytes selects a file and a fault.
func FuzzSalvage(f *testing.F) {
	f.Add(false, uint64(1), []byte{7, 1, 12, 2, 13, 4})
	f.Add(true, uint64(2), []byte{3, 3, 5, 0, 14, 1})
	f.Fuzz(func(t *testing.T, bolt bool, seed uint64, harms []byte) {
		backend := baddisk.WAL
		if bolt {
			backend = baddisk.BoltDB
		}
		im := imageOf(t, backend)
		dir := im.unpack(t)
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(im.files)), func(name string) bool { return len(im.files[name]) == 0 })
		rnd := rand.New(rand.NewPCG(seed, 0))
		traceless := false // zeros at the end of a log look like unused space, and a deletion may leave no witness
		for pair := range slices.Chunk(harms[:min(len(harms)&^1, 16)], 2) {
			name := names[int(pair[0])%len(names)]
			harm := baddisk.DrawHarm(rnd, baddisk.FileFaults[int(pair[1])%len(baddisk.FileFaults)], im.files[name])
			t.Log(name, harm)
			if err := harm.ApplyTo(filepath.Join(dir, name)); !os.IsNotExist(err) {
				must(t, err)
			}
			traceless = traceless || harm.Fault == baddisk.ZeroedBlock || harm.Fault == baddisk.Deleted && len(harms) > 2
		}
		p := im.salvage(t, dir, optionsFor(dir))
		if p.Complete() && p.Index != im.last && !traceless {
			t.Error("it does not report the loss")
		}
	})
}
