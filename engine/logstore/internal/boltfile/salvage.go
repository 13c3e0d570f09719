// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"cmp"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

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

// Remains returns those of the last two transactions whose roots are intact, the newer one first. A commit overwrites no page
// of the previous one. The error is not nil if the last transaction may be missing from the result.
//
// It does not search for pages that no root reaches, because a client's value could pose as one.
func Remains(path string, file io.ReaderAt, layout Layout) ([]*ReadTx, error) {
	from := source{path, file}
	first, firstErr := from.meta(0)
	second, secondErr := from.meta(cmp.Or(first.pageSize, int64(os.Getpagesize())))
	lost := cmp.Or(firstErr, secondErr)
	metas := slices.DeleteFunc([]meta{first, second}, func(m meta) bool { return m == meta{} })
	slices.SortFunc(metas, func(a, b meta) int { return cmp.Compare(b.txid, a.txid) })
	var views []*ReadTx
	for _, m := range metas {
		s := &snapshot{source: from, meta: m}
		st, large, err := s.load(layout)
		switch {
		case err == nil:
			views = append(views, &ReadTx{snapshot: s, large: large, summary: st.summary})
		case !errors.Is(err, vfs.ErrCorrupt):
			return nil, err
		case len(views) == 0:
			lost = cmp.Or(lost, err)
		}
	}
	return views, lost
}
