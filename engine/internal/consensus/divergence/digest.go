// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package divergence

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"
)

// A marker is a log entry with an empty batch, which every version applies without effect,
// and these Extensions:
//
//	0          8         9      25
//	┌──────────┬─────────┬──────┐
//	│ HFSTHASH │ version │ salt │
//	└──────────┴─────────┴──────┘
//
// The version identifies the hash function. A server ignores markers of an unknown version.
const markerPrefix = "HFSTHASH\x01"

// Salt keys the hashes of one marker. It never leaves the log, so that a published hash
// cannot be used to guess a value or a token.
type Salt [16]byte

// Marker returns the Extensions of a marker entry.
func Marker(salt Salt) []byte { return append([]byte(markerPrefix), salt[:]...) }

// ParseMarker returns the salt if the Extensions are those of a marker.
func ParseMarker(extensions []byte) (Salt, bool) {
	rest, ok := bytes.CutPrefix(extensions, []byte(markerPrefix))
	if !ok || len(rest) != len(Salt{}) {
		return Salt{}, false
	}
	return Salt(rest), true
}

// Digest is the hash of one server's state at a marker. It is immutable.
type Digest struct {
	Index  uint64            `json:"index"` // the marker's raft index
	Hash   string            `json:"hash"`
	Tables map[string]string `json:"tables"`
	// Cost is how long hashing took.
	Cost time.Duration `json:"cost_ns"`
}

// NewDigest derives a digest from the checksums of the tables.
func NewDigest(index uint64, salt Salt, sums map[string]uint64, cost time.Duration) *Digest {
	keyed := func(text []byte) string {
		sum := sha256.Sum256(slices.Concat(salt[:], text))
		return hex.EncodeToString(sum[:8])
	}
	d := &Digest{Index: index, Tables: make(map[string]string, len(sums)), Cost: cost}
	var all []byte
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		line := fmt.Appendf(nil, "%s %016x\n", name, sums[name])
		d.Tables[name] = keyed(line)
		all = append(all, line...)
	}
	d.Hash = keyed(all)
	return d
}

// Cost limits the measured duration of hashing size bytes to what a very slow machine needs
// (20 MB/s), so that a process that was paused meanwhile does not postpone the next comparison by hours.
func Cost(measured time.Duration, size int64) time.Duration {
	return min(measured, time.Duration(size)*50*time.Nanosecond)
}

// Diff returns the sorted names of the tables that differ.
func (d *Digest) Diff(other *Digest) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(d.Tables)), maps.Keys(other.Tables))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return d.Tables[name] == other.Tables[name] })
}
