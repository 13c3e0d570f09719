// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package consuldatatest writes snapshots in the format of Consul's servers, for tests.
package consuldatatest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
)

type raftIndex struct{ CreateIndex, ModifyIndex uint64 }

// Secret is the secret ID of the token in a Snapshot. The token may read the keys under config/.
const Secret = "5ec4e700-0000-4000-8000-000000000000"

func id(n int) string { return fmt.Sprintf("1d000000-0000-4000-8000-%012d", n) }

// Snapshot returns a Consul snapshot with the given keys and a fixed set of other records.
func Snapshot(entries ...consuldata.Entry) []byte {
	var state bytes.Buffer
	enc := codec.NewEncoder(&state, &codec.MsgpackHandle{})
	put := func(kind byte, record any) {
		if kind != 0xff {
			state.WriteByte(kind)
		}
		if err := enc.Encode(record); err != nil {
			panic(err)
		}
	}
	put(0xff, struct{ LastIndex uint64 }{12426})
	put(0, map[string]any{"Node": "n1", "Address": "10.0.0.1", "Check": nil, "Weights": []float64{1, 0.5}, "Port": -1, "Up": true})
	put(0, map[string]any{"Node": "n1", "Check": map[string]any{"Node": "n1", "CheckID": "serfHealth"}})
	put(0, map[string]any{"Node": "n1", "Service": map[string]any{"ID": "web", "Service": "web"}})
	put(0, map[string]any{"Node": "db1", "Address": "192.0.2.1", "NodeMeta": map[string]string{"external-node": "true"}})
	put(0, map[string]any{"Node": "db1", "Service": map[string]any{"ID": "db", "Service": "db", "Port": 5432}})
	put(0, map[string]any{"Node": "db1", "Check": map[string]any{"Node": "db1", "CheckID": "up", "Status": "passing", "Definition": map[string]any{"TCP": "db1:5432", "Interval": 10 * time.Second, "Timeout": 0}}})
	created, _ := time.Unix(1604593650, 0).UTC().MarshalBinary()
	put(17, map[string]any{"AccessorID": id(1), "SecretID": Secret, "Policies": []any{map[string]any{"ID": id(2)}}, "CreateTime": created, "ExpirationTime": nil, "Hash": []byte{0xff}})
	put(19, map[string]any{"ID": id(2), "Name": "config", "Rules": `key_prefix "config/" { policy = "read" }`})
	put(7, map[string]any{"ID": id(3), "Name": "db", "Service": map[string]any{"Service": "db"}})
	put(6, []any{map[string]any{"Coord": map[string]any{"Vec": []float64{0.1, 1e9}}}}) // a record that is not a map
	for i, e := range entries {
		put(2, struct {
			LockIndex uint64
			Key       string
			Flags     uint64
			Value     []byte
			Session   string `codec:",omitempty"`
			raftIndex
		}{1, e.Key, e.Flags, e.Value, "", raftIndex{uint64(i), 300}})
	}
	put(5, struct{ Key string }{"deleted"})
	put(28|128, "of a later version")
	return Archive([]byte(`{"Version":1,"ID":"2-12426-1604593650375","Index":12426,"Term":2}`), state.Bytes())
}

// Archive returns a snapshot archive with arbitrary meta.json and state.bin, and valid checksums.
func Archive(meta, state []byte) []byte {
	var file bytes.Buffer
	zipped := gzip.NewWriter(&file)
	archive := tar.NewWriter(zipped)
	sums := fmt.Sprintf("%x  meta.json\n%x  state.bin\n", sha256.Sum256(meta), sha256.Sum256(state))
	for _, f := range []struct {
		name string
		data []byte
	}{{"meta.json", meta}, {"state.bin", state}, {"SHA256SUMS", []byte(sums)}} {
		if err := archive.WriteHeader(&tar.Header{Name: f.name, Mode: 0o600, Size: int64(len(f.data))}); err != nil {
			panic(err)
		}
		if _, err := archive.Write(f.data); err != nil {
			panic(err)
		}
	}
	if err := archive.Close(); err != nil {
		panic(err)
	}
	if err := zipped.Close(); err != nil {
		panic(err)
	}
	return file.Bytes()
}
