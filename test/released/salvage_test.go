// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
)

// TestSalvage salvages the stores of TestStores.
func TestSalvage(t *testing.T) { forEachRelease(t, checkSalvage) }

func checkSalvage(t *testing.T, r release) {
	if r.recording() {
		t.Skip("TestStores has not written the stores yet")
	}
	for _, backend := range []string{"wal", "boltdb"} {
		t.Run(backend, func(t *testing.T) {
			dir := t.TempDir()
			unpack(t, r.path(t, "store-"+backend+".tar.gz"), dir)
			found, err := offline.Salvage(t.Context(), offline.SalvageOptions{Paths: []string{filepath.Join(dir, "data")}})
			if err != nil {
				t.Fatal(err)
			}
			var archive bytes.Buffer
			if err := found.WriteArchive(&archive); err != nil || !found.Complete {
				t.Fatalf("%+v: %v", found.Partitions[0], err)
			}
			got := map[string]string{}
			_, err = offline.ReadArchiveKeys(bytes.NewReader(archive.Bytes()), "default", func(e *kv.Entry, _ bool) { got[e.Key] = string(e.Value) })
			if err != nil {
				t.Fatal(err)
			}
			for _, part := range parts {
				for i := range part.keys {
					if name := key(part.name, i); got[name] != value(part.name, i) {
						t.Errorf("%s is %q", name, got[name])
					}
				}
			}
		})
	}
}
