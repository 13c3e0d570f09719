// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// harm is damage to the content of a file.
type harm struct {
	what string
	at   int
	data []byte // replaces the bytes there; nil truncates the file
}

func (h harm) String() string { return fmt.Sprintf("%s at byte %d", h.what, h.at) }

const blockSize = 4096

// drawHarm picks a random harm: it flips a bit, zeroes a block or truncates the file. It picks no offset that holds a zero
// byte, because zeros fill unused space and the judge's own writes.
func drawHarm(rnd *rand.Rand, content []byte) harm {
	if len(bytes.TrimLeft(content, "\x00")) == 0 {
		return harm{what: "truncated"}
	}
	used := len(bytes.TrimRight(content, "\x00"))
	at := rnd.IntN(used)
	for content[at] == 0 {
		at = rnd.IntN(used)
	}
	switch rnd.IntN(5) {
	case 0:
		return harm{"truncated", at, nil}
	case 1:
		at -= at % blockSize
		return harm{"a block is zeroed", at, make([]byte, min(blockSize, len(content)-at))}
	}
	return harm{"a bit is flipped", at, []byte{content[at] ^ 1<<rnd.IntN(8)}}
}

func (h harm) apply(content []byte) []byte {
	if h.data == nil {
		return content[:h.at]
	}
	copy(content[h.at:], h.data)
	return content
}

// damage is a file that was damaged.
type damage struct {
	path     string
	original []byte // nil unless only an operator can repair the file
}

// draw draws what happens to the file, and keeps its content if the operator will need it.
func (d *damage) draw(rnd *rand.Rand, content []byte) harm {
	if needsOperator(d.path) {
		d.original = bytes.Clone(content)
	}
	return drawHarm(rnd, content)
}

// damages are those of one server.
type damages []damage

// namedIn returns the damaged files that an error message names.
func (all damages) namedIn(message string) (named damages) {
	for _, d := range all {
		if strings.Contains(message, d.path) {
			named = append(named, d)
		}
	}
	return named
}

// restore does the operator's part, and puts back the files that a server cannot repair.
func (all damages) restore(write func(path string, content []byte) error) (err error) {
	for _, d := range all {
		if d.original != nil {
			err = errors.Join(err, write(d.path, d.original))
		}
	}
	return err
}

func writeFile(path string, content []byte) error { return os.WriteFile(path, content, 0o600) }

// needsOperator reports whether a file has no copy on other servers.
func needsOperator(path string) bool {
	return slices.Contains([]string{"holdfast-store.json", "servers.json", "acl-tokens.json"}, filepath.Base(path)) || filepath.Base(filepath.Dir(path)) == "services"
}

// deleteEvidence deletes the corrupt files that repairs have kept, as an operator would. A store that keeps too many of
// them refuses further repairs.
func deleteEvidence(partitions []string, storeDir func(partition string) string) (err error) {
	for _, p := range partitions {
		err = errors.Join(err, os.RemoveAll(filepath.Join(storeDir(p), "corrupt")))
	}
	return err
}

// isEvidence reports whether a repair has set the file aside.
func isEvidence(path string) bool { return strings.Contains(path, "corrupt") }

// harmFile damages a file of the operating system in place.
func harmFile(rnd *rand.Rand, d *damage) (harm, error) {
	path := d.path
	content, err := os.ReadFile(path)
	if err != nil {
		return harm{}, err
	}
	h := d.draw(rnd, content)
	if h.data == nil {
		return h, os.Truncate(path, int64(h.at))
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return h, err
	}
	_, err = f.WriteAt(h.data, int64(h.at))
	return h, errors.Join(err, f.Close())
}

// filesUnder lists the regular files of the operating system. It skips what disappears meanwhile.
func filesUnder(dirs ...string) (paths []string) {
	for _, dir := range dirs {
		_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error { // the function returns no error
			if err == nil && d.Type().IsRegular() {
				paths = append(paths, path)
			}
			return nil
		})
	}
	return paths
}

var serial = regexp.MustCompile(`[0-9a-f]{8,}|[0-9]+`)

// fileKind is the name of a file without its numbers.
func fileKind(path string) string { return serial.ReplaceAllString(filepath.Base(path), "N") }

// drawFiles draws up to three different files that are in use.
func drawFiles(rnd *rand.Rand, paths []string) (drawn []string) {
	paths = slices.DeleteFunc(paths, isEvidence)
	for range pick(rnd, 1, 1, 2, 3) {
		drawn = append(drawn, drawFile(rnd, paths))
	}
	slices.Sort(drawn)
	return slices.Compact(drawn)
}

// drawFile draws a kind of file, and then a file of that kind. The files of the log, which hold the most data, are drawn
// in half of the cases.
func drawFile(rnd *rand.Rand, paths []string) string {
	byKind := map[string][]string{}
	var log []string
	for _, path := range paths {
		byKind[fileKind(path)] = append(byKind[fileKind(path)], path)
		if strings.HasSuffix(path, ".wal") || filepath.Base(path) == "raft.db" {
			log = append(log, path)
		}
	}
	if oneIn(rnd, 2) && len(log) > 0 {
		return pick(rnd, log...)
	}
	return pick(rnd, byKind[pick(rnd, slices.Sorted(maps.Keys(byKind))...)]...)
}
