// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import (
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

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
)

// A Damage is what was done to a file.
type Damage struct {
	Path     string
	Harms    []Harm
	original []byte // nil unless only an operator can repair the file
}

func (d Damage) String() string { return fmt.Sprint(d.Path, ": ", d.Harms) }

// Damages are those of one server.
type Damages []Damage

// NamedIn returns the damaged files that an error message names.
func (all Damages) NamedIn(message string) (named Damages) {
	for _, d := range all {
		if strings.Contains(message, d.Path) {
			named = append(named, d)
		}
	}
	return named
}

// Restore does the operator's part, and puts back the files that a server cannot repair.
func (all Damages) Restore() (err error) {
	for _, d := range all {
		if d.original != nil {
			err = errors.Join(err, os.WriteFile(d.Path, d.original, 0o600))
		}
	}
	return err
}

func apply(path string, content []byte, harms ...Harm) (d Damage, err error) {
	d = Damage{Path: path, Harms: harms}
	if needsOperator(path) {
		d.original = content
	}
	for _, h := range harms {
		err = errors.Join(err, h.ApplyTo(path))
	}
	return d, err
}

// Damage damages the newest file of this kind under dir that contains marker, in that place. If marker is empty, any place
// will do.
func (f File) Damage(rnd *rand.Rand, dir string, fault Fault, marker string) (Damages, error) {
	f.Marker = marker
	path, content, err := f.find(dir)
	if f.Disposable && errors.Is(err, fs.ErrNotExist) { // such a file need not survive a power cut
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	d, err := apply(path, content, f.harms(rnd, fault, content)...)
	return Damages{d}, err
}

// DamageAny damages up to three files under the directories, which are stores and side directories. It first deletes the
// corrupt files that repairs have kept, as an operator would: a store that keeps too many refuses further repairs.
func DamageAny(rnd *rand.Rand, dirs ...string) (all Damages, err error) {
	for _, dir := range dirs {
		if err := os.RemoveAll(filepath.Join(dir, "corrupt")); err != nil {
			return nil, err
		}
	}
	for _, path := range drawFiles(rnd, filesUnder(dirs...)) {
		var d Damage
		content, err := os.ReadFile(path)
		if err == nil {
			d, err = apply(path, content, DrawHarm(rnd, chance.Pick(rnd, FileFaults...), content))
		}
		if errors.Is(err, fs.ErrNotExist) { // the engine has removed it
			continue
		}
		if err != nil {
			return all, err
		}
		all = append(all, d)
	}
	return all, nil
}

// CheckFileKinds keeps Files complete: it returns an error if a store or its side directory has another kind of file for a
// partition. Empty files are locks.
func CheckFileKinds(store, side string) error {
	for _, path := range filesUnder(filepath.Join(store, "raft"), filepath.Join(side, "side")) {
		_, known := KindOf(strings.TrimSuffix(path, ".new"))
		info, err := os.Stat(path)
		if err == nil && !known && info.Size() > 0 {
			return errors.New("add the kind of " + path + " to the list of files in package baddisk")
		}
	}
	return nil
}

// needsOperator reports whether a file has no copy on other servers.
func needsOperator(path string) bool {
	return slices.Contains([]string{"holdfast-store.json", "servers.json", "acl-tokens.json"}, filepath.Base(path)) || filepath.Base(filepath.Dir(path)) == "services"
}

// isEvidence reports whether a repair has set the file aside.
func isEvidence(path string) bool { return strings.Contains(path, "corrupt") }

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

// fileKind is the name of a file without its numbers. Unlike Files, it covers the files of optional features.
func fileKind(path string) string { return serial.ReplaceAllString(filepath.Base(path), "N") }

// drawFiles draws up to three different files that are in use.
func drawFiles(rnd *rand.Rand, paths []string) (drawn []string) {
	paths = slices.DeleteFunc(paths, isEvidence)
	for range chance.Pick(rnd, 1, 1, 2, 3) {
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
		if kind, _ := KindOf(path); kind.Entries {
			log = append(log, path)
		}
	}
	if chance.OneIn(rnd, 2) && len(log) > 0 {
		return chance.Pick(rnd, log...)
	}
	return chance.Pick(rnd, byKind[chance.Pick(rnd, slices.Sorted(maps.Keys(byKind))...)]...)
}
