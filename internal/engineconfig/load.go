// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// maxFile is the maximum size of a configuration file.
const maxFile = 1 << 20

// Source holds the merged configuration files and the position of each key.
type Source struct {
	File *File
	// Unknown lists the unknown keys, sorted.
	Unknown []string
	// Warnings describe probable mistakes that have no effect.
	Warnings []string

	files  []places
	getenv func(string) string
	// keys lists the keys of all sources. dropped lists the keys that are treated as unset.
	keys, dropped []Key
	// faults are the errors of reading and decoding, in the order of the sources. If there are any, File is incomplete.
	faults []fault
	// values holds the attributes of the sources merged so far. sources maps an attribute to the file that set it,
	// unless that is the first file.
	values, sources map[string]string
}

// A fault is an error in one source.
type fault struct {
	// placed is err with its position.
	err, placed *problem.Cause
	// keys are those that it refers to, marked as refused.
	keys []Key
}

type places struct {
	name string
	keys textfile.Value
}

// Input lists the sources of a configuration. Later fields override earlier ones.
type Input struct {
	Defaults    Defaults
	Files, Dirs []string
	// AcceptExposure accepts and reports the weaknesses that Consul starts with, such as listeners without TLS.
	AcceptExposure bool
	// AnyExtension reads all files of Dirs, not only *.hcl and *.json.
	AnyExtension bool
	// Federate gives a server with retry_join_wan a WAN port. Otherwise that key is ignored.
	Federate bool
	// Fragments are texts of HCL or JSON.
	Fragments []string
	// Flags are keys that were set on the command line.
	Flags []map[string]any
	// Getenv reads the secrets of keys that end in _env. The default is os.Getenv.
	Getenv func(string) string
}

// The names of the sources that are not files.
const (
	fragmentSource = "-hcl"
	flagSource     = "flags"
	standInSource  = "stand-in"
)

// Read merges the files in order, followed by the *.hcl and *.json files of each directory, sorted by name. Later files
// override earlier ones. It also returns the unknown keys, sorted.
func Read(files, dirs []string) (f *File, unknown []string, err error) {
	s, err := Load(files, dirs)
	if err != nil {
		return nil, nil, err
	}
	return s.File, s.Unknown, nil
}

// Load reads files and directories as Read does. more holds additional keys, which override the files.
func Load(files, dirs []string, more ...map[string]any) (*Source, error) {
	return Input{Files: files, Dirs: dirs, Flags: more}.Load()
}

// Load reads and merges all sources. Its error describes every key that cannot be decoded, with its position.
func (in Input) Load() (*Source, error) {
	s := in.load(nil, nil)
	if len(s.faults) == 0 {
		return s, nil
	}
	var errs []*problem.Cause
	for _, f := range s.faults {
		errs = append(errs, f.placed)
	}
	return nil, combine(errs)
}

// load reads and merges all sources, without the dropped keys and with the stand-ins of the assumed ones.
func (in Input) load(dropped []Key, assumed []string) *Source {
	s := &Source{File: in.Defaults.file(), dropped: dropped, getenv: in.Getenv}
	s.File.AcceptExposure = in.AcceptExposure
	s.File.Federate = in.Federate
	if s.getenv == nil {
		s.getenv = os.Getenv
	}
	if err := s.addTexts(in); err != nil {
		s.faults = append(s.faults, fault{err: err, placed: err})
		return s
	}
	listed := len(s.keys)
	for _, key := range assumed {
		s.merge(places{name: standInSource}, treeOf(key, table().row(key).standIn), correctFile)
	}
	s.keys = s.keys[:listed] // stand-ins get no verdict
	for _, tree := range in.Flags {
		s.merge(places{name: flagSource}, cloneTree(tree), "Correct the flag; `holdfast engine -help` lists them.")
	}
	slices.Sort(s.Unknown)
	s.Unknown = slices.Compact(s.Unknown)
	return s
}

// addTexts merges the files and fragments. It stops at one that cannot be read or parsed.
func (s *Source) addTexts(in Input) *problem.Cause {
	files := slices.Clone(in.Files)
	for _, dir := range in.Dirs {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return unreadable(dir, err)
		}
		for _, e := range entries { // sorted by name
			if ext := filepath.Ext(e.Name()); !e.IsDir() && (in.AnyExtension || ext == ".hcl" || ext == ".json") {
				files = append(files, filepath.Join(dir, e.Name()))
			}
		}
	}
	if len(files)+len(in.Fragments) == 0 && in.Defaults != DevDefaults && !slices.ContainsFunc(in.Flags, func(m map[string]any) bool { return len(m) > 0 }) {
		return &problem.Cause{What: "no configuration was found", Why: "no file was specified, and no directory contains one",
			Next: "Specify -config-file FILE, or -config-dir DIR with *.hcl or *.json files."}
	}
	for _, name := range files {
		text, err := textfile.Read(name, maxFile)
		if _, wrong := errors.AsType[*textfile.Error](err); wrong {
			return refusedFile(name, err)
		}
		if err != nil {
			return unreadable(name, err)
		}
		if err := s.add(name, text); err != nil {
			return err
		}
		s.record(name)
	}
	for _, text := range in.Fragments {
		if err := s.add(fragmentSource, []byte(text)); err != nil {
			return err
		}
	}
	return nil
}

// treeOf returns a tree that has one key.
func treeOf(key string, value any) map[string]any {
	name, rest, nested := strings.Cut(key, ".")
	if nested {
		value = treeOf(rest, value)
	}
	return map[string]any{name: value}
}

// cloneTree copies the blocks of a tree, which decoding changes.
func cloneTree(tree map[string]any) map[string]any {
	clone := maps.Clone(tree)
	for key, value := range clone {
		if block, ok := value.(map[string]any); ok {
			clone[key] = cloneTree(block)
		}
	}
	return clone
}

const correctFile = "Correct the file; `holdfast engine -help` lists the keys."

func refusedFile(name string, err error) *problem.Cause {
	return &problem.Cause{What: "the configuration is refused", Why: textfile.In(name, err).Error(), Next: correctFile}
}

// merge lists the keys of one source and decodes them. next is the remedy for a value of the wrong type.
func (s *Source) merge(source places, tree map[string]any, next string) (unknown []string) {
	if s.File.likeConsul() { // with other defaults, an upgrade would put keys into effect that were ignored
		foldNames("", tree)
	}
	for _, k := range listKeys(tree, "", func(key string) bool {
		return slices.ContainsFunc(s.dropped, func(k Key) bool { return (k.Source == "" || k.Source == source.name) && k.Name == key })
	}) {
		at, _ := source.keys.Find(k.Name)
		k.Source, k.Line = source.name, at.Line
		s.keys = append(s.keys, k)
	}
	d := decoder{file: s.File, source: source.name}
	d.readSecrets("", tree, s.getenv)
	d.decode(tree)
	slices.SortStableFunc(d.errs, func(a, b *problem.Cause) int {
		first := source.find(a.Field)
		second := source.find(b.Field)
		return cmp.Or(cmp.Compare(first.Line, second.Line), cmp.Compare(first.Column, second.Column))
	})
	for _, e := range d.errs {
		e.What = "the configuration is refused"
		e.Next = cmp.Or(e.Next, next)
		e.Err = &textfile.Error{File: source.name}
		placed := *e
		if at := source.find(e.Field); at.Line > 0 {
			placed.Why = (&textfile.Error{File: source.name, Line: at.Line, Column: at.Column, What: e.Why}).Error()
		}
		// The keys must be found now, because later fragments have the same name.
		s.faults = append(s.faults, fault{err: e, placed: &placed, keys: s.blame(e)})
	}
	s.Unknown = append(s.Unknown, d.unknown...)
	return d.unknown
}

// find returns the position of a key, which may be written under a former name. It is zero if the source does not have it.
func (p places) find(key string) textfile.Value {
	top := blockOf(key)
	for _, name := range slices.Concat([]string{top}, table().row(top).former) {
		if _, ok := p.keys.Find(name); ok {
			at, _ := p.keys.Find(name + strings.TrimPrefix(key, top))
			return at
		}
	}
	return textfile.Value{}
}

func (s *Source) add(name string, text []byte) *problem.Cause {
	tree, keys, err := parse(text)
	if err != nil {
		return refusedFile(name, err)
	}
	s.files = append(s.files, places{name, keys})
	unknown := s.merge(places{name, keys}, tree, correctFile)
	if err := keys.CheckUniqueKeys(); err != nil && textfile.IsJSON(text) { // HCL allows repeated blocks
		s.Warnings = append(s.Warnings, textfile.In(name, err).Error()+": the last value is used")
	}
	for _, key := range unknown {
		key = dotted(key)
		if near := meant(key); near != "" && s.File.whyUnknown(key, "") == notKnown {
			at, _ := keys.Find(key)
			s.Warnings = append(s.Warnings, (&textfile.Error{File: name, Line: at.Line, Column: at.Column, Field: key, What: "unknown key: " + near + " may be the intended key"}).Error())
		}
	}
	return nil
}

func isIndex(name string) bool {
	_, err := strconv.Atoi(name)
	return err == nil
}

func unreadable(name string, err error) *problem.Cause {
	return &problem.Cause{What: "the configuration cannot be read", Why: err.Error(), Next: "Check the path " + name + " and its permissions."}
}

// Placed adds the position of the key to an error about that key. If several files set the key, it uses the last one,
// unless the error names a file.
func (s *Source) Placed(err error) error {
	e, ok := errors.AsType[*problem.Cause](err)
	if !ok || e.Field == "" {
		return err
	}
	field, _, _ := strings.Cut(e.Field, " ") // some errors name two keys
	key, _, _ := strings.Cut(field, ".")
	source, named := errors.AsType[*textfile.Error](e.Err)
	for _, f := range slices.Backward(s.files) {
		if _, ok := f.keys.Find(key); ok && (!named || source.File == f.name) {
			at, _ := f.keys.Find(field)
			placed := *e
			placed.Why = (&textfile.Error{File: f.name, Line: at.Line, Column: at.Column, What: e.Why}).Error()
			return &placed
		}
	}
	return err
}
