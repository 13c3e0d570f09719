// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import "io"

// Salvage returns the last transaction of a database that nothing writes to, and the contents of its small buckets. It
// verifies only those buckets and the manifest, so a damaged page of the large bucket fails only the walks that need it.
func Salvage(path string, file io.ReaderAt, layout Layout) (*ReadTx, map[string]map[string][]byte, error) {
	from := source{path, file}
	m, err := from.newestMeta()
	if err != nil {
		return nil, nil, err
	}
	s := &snapshot{source: from, meta: m}
	st, large, err := s.load(layout)
	if err != nil {
		return nil, nil, err
	}
	if len(st.summary) == 0 {
		return nil, nil, s.corrupt("it has no checksums that could show which of its parts are intact")
	}
	return &ReadTx{snapshot: s, large: large, summary: st.summary}, st.small, nil
}
