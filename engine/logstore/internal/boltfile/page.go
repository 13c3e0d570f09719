// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"io"
	"math"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// bbolt's file format, version 2. Numbers have the machine's byte order.
//
//	page      id (8) | flags (2) | count (2) | overflow pages (4) | content
//	meta      magic (4) | version (4) | page size (4) | flags (4) | root (8) | sequence (8) |
//	          free list (8) | pages (8) | transaction (8) | FNV-1a (8)
//	branch    count × [position (4) | key size (4) | child (8)] | keys
//	leaf      count × [flags (4) | position (4) | key size (4) | value size (4)] | keys and values
//	free list count × page ID (8); if count is 0xFFFF, the real count comes first
//	bucket    root (8) | sequence (8) | a leaf page, if root is 0
//
// A position is relative to its element. Keys and values follow each other without gaps.
const (
	pageHeaderLen   = 16
	elementLen      = 16
	bucketHeaderLen = 16
	metaLen         = 64

	branchPage   = 0x01
	leafPage     = 0x02
	freelistPage = 0x10

	bucketElement = 0x01

	metaMagic    = 0xED0CDAED
	metaVersion  = 2
	minPageSize  = 1 << 10
	noFreelist   = math.MaxUint64
	longFreelist = 0xFFFF
)

var native = binary.NativeEndian

// meta is a meta page: the starting point of one transaction's view of the file.
type meta struct {
	pageSize                    int64
	root, freelist, pages, txid uint64
}

// source is a database file.
type source struct {
	path string
	r    io.ReaderAt
}

func (s source) corrupt(format string, args ...any) error {
	return vfs.Corrupt(s.path, format, args...)
}

// read fills b from a part of the file that must exist.
func (s source) read(b []byte, off int64) error {
	n, err := s.r.ReadAt(b, off)
	switch {
	case n == len(b):
		return nil
	case errors.Is(err, io.EOF):
		return s.corrupt("it ends before offset %d", off+int64(len(b)))
	}
	return vfs.ReadError(s.path, err)
}

// meta reads the meta page at an offset.
func (s source) meta(off int64) (meta, error) {
	var page [pageHeaderLen + metaLen]byte
	if err := s.read(page[:], off); err != nil {
		return meta{}, err
	}
	b := page[pageHeaderLen:]
	sum := fnv.New64a()
	_, _ = sum.Write(b[:metaLen-8]) // never fails
	m := meta{
		pageSize: int64(native.Uint32(b[8:])),
		root:     native.Uint64(b[16:]),
		freelist: native.Uint64(b[32:]),
		pages:    native.Uint64(b[40:]),
		txid:     native.Uint64(b[48:]),
	}
	if native.Uint32(b) != metaMagic || native.Uint32(b[4:]) != metaVersion || native.Uint64(b[56:]) != sum.Sum64() ||
		m.pageSize < minPageSize || m.pageSize > 1<<20 || m.pages > 1<<40 {
		return meta{}, s.corrupt("the meta page at offset %d is invalid, so the last commit may be lost", off)
	}
	return m, nil
}

// newestMeta checks both meta pages and returns the newer one.
func (s source) newestMeta() (meta, error) {
	first, err := s.meta(0)
	if err != nil {
		return meta{}, err
	}
	second, err := s.meta(first.pageSize)
	if err != nil || second.txid > first.txid {
		return second, err
	}
	return first, nil
}

// node is a branch or leaf page whose elements lie within it and are sorted.
type node []byte

func (n node) flags() uint16    { return native.Uint16(n[8:]) }
func (n node) count() int       { return int(native.Uint16(n[10:])) }
func (n node) overflow() uint64 { return uint64(native.Uint32(n[12:])) }
func (n node) leaf() bool       { return n.flags() == leafPage }

func (n node) element(i int) []byte { return n[pageHeaderLen+i*elementLen:][:elementLen] }
func (n node) child(i int) uint64   { return native.Uint64(n.element(i)[8:]) }
func (n node) isBucket(i int) bool  { return native.Uint32(n.element(i)) == bucketElement }

// span returns where the key of an element starts, where its value starts, and where that ends.
func (n node) span(i int) (key, value, end int64) {
	e := n.element(i)
	var valueSize int64
	if n.leaf() {
		e, valueSize = e[4:], int64(native.Uint32(e[12:]))
	}
	key = int64(pageHeaderLen+i*elementLen) + int64(native.Uint32(e))
	value = key + int64(native.Uint32(e[4:]))
	return key, value, value + valueSize
}

func (n node) key(i int) []byte {
	key, value, _ := n.span(i)
	return n[key:value]
}

func (n node) value(i int) []byte {
	_, value, end := n.span(i)
	return n[value:end]
}

// tableEnd returns where the elements end.
func (n node) tableEnd() int64 { return int64(pageHeaderLen + n.count()*elementLen) }

// size returns the length of the page's content, or -1 if its elements contradict each other. It needs only the elements.
func (n node) size() int64 {
	size := n.tableEnd()
	for i := range n.count() {
		key, value, end := n.span(i)
		if key != size || value == key || n.leaf() && native.Uint32(n.element(i)) > bucketElement {
			return -1
		}
		size = end
	}
	return size
}

// sorted reports whether the keys ascend and lie in [low, high). A nil bound is open.
func (n node) sorted(low, high []byte) bool {
	for i := range n.count() {
		key := n.key(i)
		if c := bytes.Compare(low, key); c > 0 || c == 0 && i > 0 {
			return false
		}
		low = key
	}
	return high == nil || bytes.Compare(low, high) < 0
}

// snapshot is the file as one transaction left it.
type snapshot struct {
	source
	meta meta
	// used collects the pages that were read, to find those with two uses. It is nil unless each page is read once.
	used map[uint64]struct{}
}

// header reads the first size bytes of a page and checks its ID and extent.
func (s *snapshot) header(id uint64, size int64) (node, error) {
	if id < 2 || id >= s.meta.pages {
		return nil, s.corrupt("it refers to page %d, but has %d pages", id, s.meta.pages)
	}
	n := make(node, size)
	if err := s.read(n, s.offset(id)); err != nil {
		return nil, err
	}
	if native.Uint64(n) != id || id+n.overflow() >= s.meta.pages {
		return nil, s.corrupt("page %d has an invalid header", id)
	}
	return n, nil
}

func (s *snapshot) offset(id uint64) int64 { return int64(id) * s.meta.pageSize } // below meta.pages

// extend reads more of a page, until n has at least size bytes.
func (s *snapshot) extend(n node, id uint64, size int64) (node, error) {
	if size <= int64(len(n)) {
		return n, nil
	}
	if size > 1<<20 { // allocate no more than the file holds
		if err := s.read(make([]byte, 1), s.offset(id)+size-1); err != nil {
			return nil, err
		}
	}
	longer := make(node, size)
	have := copy(longer, n)
	return longer, s.read(longer[have:], s.offset(id)+int64(have))
}

// claim records a use of the pages id to id+overflow.
func (s *snapshot) claim(id, overflow uint64) error {
	for last := id + overflow; s.used != nil && id <= last; id++ {
		if _, twice := s.used[id]; twice {
			return s.corrupt("page %d has two uses", id)
		}
		s.used[id] = struct{}{}
	}
	return nil
}

// node reads a page of a B+tree whose keys must lie in [low, high).
func (s *snapshot) node(id uint64, low, high []byte) (node, error) {
	n, err := s.header(id, s.meta.pageSize)
	if err != nil {
		return nil, err
	}
	if n.flags() != branchPage && n.flags() != leafPage || n.count() == 0 {
		return nil, s.corrupt("page %d has an invalid header", id)
	}
	if n, err = s.extend(n, id, n.tableEnd()); err != nil {
		return nil, err
	}
	size := n.size()
	if extra := s.offset(n.overflow()); size < extra || size > extra+s.meta.pageSize {
		return nil, s.corrupt("the elements of page %d have invalid sizes", id)
	}
	if n, err = s.extend(n, id, size); err != nil {
		return nil, err
	}
	if !n.sorted(low, high) {
		return nil, s.corrupt("the keys of page %d are out of order", id)
	}
	return n, s.claim(id, n.overflow())
}

// freelistHeader checks the extent of the free list, which the next commit reuses. Its IDs lie in [start, end).
func (s *snapshot) freelistHeader() (n node, start, end int64, err error) {
	if s.meta.freelist == noFreelist {
		return nil, 0, 0, nil
	}
	if n, err = s.header(s.meta.freelist, pageHeaderLen+8); err != nil {
		return nil, 0, 0, err
	}
	start, count := pageHeaderLen, uint64(n.count())
	if count == longFreelist {
		start, count = pageHeaderLen+8, min(native.Uint64(n[pageHeaderLen:]), s.meta.pages)
	}
	end = start + 8*int64(count) // at most meta.pages
	// bbolt sizes the list before it takes the list's own pages out of it.
	slack := 8 * int64(n.overflow()+2)
	if extra := s.offset(n.overflow()); n.flags() != freelistPage || end+slack < extra || end > extra+s.meta.pageSize {
		return nil, 0, 0, s.corrupt("the free list in page %d has an invalid header", s.meta.freelist)
	}
	return n, start, end, nil
}

// checkFreelist checks the list of free pages.
func (s *snapshot) checkFreelist() error {
	n, start, end, err := s.freelistHeader()
	if err != nil || n == nil {
		return err
	}
	if n, err = s.extend(n, s.meta.freelist, end); err != nil {
		return err
	}
	for previous := uint64(1); start < end; start += 8 {
		id := native.Uint64(n[start:])
		if id <= previous || id >= s.meta.pages {
			return s.corrupt("the free list in page %d has the invalid page %d", s.meta.freelist, id)
		}
		if err := s.claim(id, 0); err != nil {
			return err
		}
		previous = id
	}
	return s.claim(s.meta.freelist, n.overflow())
}

// prefetcher reads each chunk of a file into the page cache on its first use. A walk of a B+tree is random, and would
// otherwise wait for the disk once per page.
type prefetcher struct {
	file    io.ReaderAt
	fetched map[int64]bool
	scratch []byte
}

func newPrefetcher(file io.ReaderAt) *prefetcher {
	return &prefetcher{file: file, fetched: map[int64]bool{}, scratch: make([]byte, 512<<10)}
}

func (p *prefetcher) ReadAt(b []byte, off int64) (int, error) {
	if chunk := off - off%int64(len(p.scratch)); !p.fetched[chunk] {
		p.fetched[chunk] = true
		_, _ = p.file.ReadAt(p.scratch, chunk) // an error that matters recurs below
	}
	return p.file.ReadAt(b, off)
}
