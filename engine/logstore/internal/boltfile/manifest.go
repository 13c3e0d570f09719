// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
)

// The manifest is the only value in its bucket. Numbers are big-endian.
//
//	version (1) | transaction (8) | CRC-32C of the small buckets (4) | summary | CRC-32C of all this (4)
const (
	manifestBucket  = "holdfast"
	manifestKey     = "manifest"
	manifestVersion = 1
	manifestHeadLen = 13
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// state is the verified content of one transaction, apart from the large bucket. It is immutable.
type state struct {
	txid    uint64
	small   map[string]map[string][]byte
	summary []byte
	// protected is false if the transaction did not store a manifest.
	protected bool
}

// digest returns the checksum of the small buckets.
func (s *state) digest() uint32 {
	var b []byte
	for _, name := range slices.Sorted(maps.Keys(s.small)) {
		bucket := s.small[name]
		b = binary.AppendUvarint(b, uint64(len(bucket)))
		for _, key := range slices.Sorted(maps.Keys(bucket)) {
			b = append(binary.AppendUvarint(b, uint64(len(key))), key...)
			b = append(binary.AppendUvarint(b, uint64(len(bucket[key]))), bucket[key]...)
		}
	}
	return crc32.Checksum(b, castagnoli)
}

func (s *state) manifest() []byte {
	b := binary.BigEndian.AppendUint64([]byte{manifestVersion}, s.txid)
	b = append(binary.BigEndian.AppendUint32(b, s.digest()), s.summary...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// load reads the small buckets and checks them against the manifest. It also returns the large bucket's description.
func (s *snapshot) load(layout Layout) (st *state, large []byte, err error) {
	buckets, err := s.buckets()
	if err != nil {
		return nil, nil, err
	}
	// The version comes first, because a later one may have other buckets.
	manifest, err := s.readManifest(buckets[manifestBucket])
	if err != nil {
		return nil, nil, err
	}
	delete(buckets, manifestBucket)
	for _, name := range layout.buckets() {
		if buckets[name] == nil {
			return nil, nil, s.corrupt("the bucket %q is missing", name)
		}
	}
	st = &state{txid: s.meta.txid, small: map[string]map[string][]byte{}}
	for name, bucket := range buckets {
		switch {
		case name == layout.Large:
			large = bucket
		case slices.Contains(layout.Small, name):
			st.small[name], err = s.content(bucket)
		default:
			err = s.corrupt("it has the unknown bucket %q", name)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	switch {
	case manifest == nil || binary.BigEndian.Uint64(manifest[1:]) != st.txid: // another program wrote last
	case binary.BigEndian.Uint32(manifest[9:]) != st.digest():
		return nil, nil, s.corrupt("its term, vote or other metadata fails its checksum")
	default:
		st.summary, st.protected = manifest[manifestHeadLen:], true
	}
	return st, large, nil
}

// readManifest returns the verified manifest without its checksum, or nil if the file has no bucket for one.
func (s *snapshot) readManifest(bucket []byte) ([]byte, error) {
	if bucket == nil {
		return nil, nil
	}
	own, err := s.content(bucket)
	if err != nil {
		return nil, err
	}
	b := own[manifestKey]
	switch end := len(b) - crc32.Size; {
	case end < manifestHeadLen || binary.BigEndian.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli):
		return nil, s.corrupt("its manifest fails its checksum")
	case b[0] != manifestVersion:
		return nil, fmt.Errorf("%s has a manifest of version %d, but this binary supports %d; run the newer version of holdfast",
			s.path, b[0], manifestVersion)
	default:
		return b[:end], nil
	}
}
