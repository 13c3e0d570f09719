// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/nearest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/textfile"
)

// maxFile bounds what is read of one file.
const maxFile = 1 << 20

// Source is what configuration files say, and where.
type Source struct {
	File *File
	// Unknown are the keys that nobody here knows, sorted.
	Unknown []string
	// Warnings are mistakes that change nothing, but may have been meant to.
	Warnings []string

	files []places
	// values are the attributes so far, and sources the files other than the first that set them.
	values, sources map[string]string
}

type places struct {
	name string
	keys textfile.Value
}

// Load reads files and directories as Read does. more are keys that somebody gave beside them, which win.
func Load(files, dirs []string, more ...map[string]any) (*Source, error) {
	for _, dir := range dirs {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, unreadable(dir, err)
		}
		for _, e := range entries { // sorted by name
			if ext := filepath.Ext(e.Name()); !e.IsDir() && (ext == ".hcl" || ext == ".json") {
				files = append(files, filepath.Join(dir, e.Name()))
			}
		}
	}
	if len(files) == 0 && !slices.ContainsFunc(more, func(m map[string]any) bool { return len(m) > 0 }) {
		return nil, &agentapi.Error{What: "there is no configuration", Why: "no file was named and no directory holds one",
			Next: "Give -config-file FILE or -config-dir DIR with *.hcl or *.json files."}
	}
	s := &Source{File: &File{}}
	for _, name := range files {
		if err := s.add(name); err != nil {
			return nil, err
		}
		s.record(name)
	}
	for _, tree := range more {
		if _, err := decodeTree(s.File, tree); err != nil {
			return nil, &agentapi.Error{What: "the configuration is refused", Why: err.Error(), Next: "Correct the flag; `holdfast engine -help` lists them."}
		}
	}
	slices.Sort(s.Unknown)
	s.Unknown = slices.Compact(s.Unknown)
	return s, nil
}

func (s *Source) add(name string) error {
	refuse := func(err error) error {
		return &agentapi.Error{What: "the configuration is refused", Why: textfile.In(name, err).Error(), Next: "Correct the file; `holdfast engine -help` lists the keys."}
	}
	text, err := textfile.Read(name, maxFile)
	if _, wrong := errors.AsType[*textfile.Error](err); wrong {
		return refuse(err)
	}
	if err != nil {
		return unreadable(name, err)
	}
	tree, keys, err := parse(text)
	if err != nil {
		return refuse(err)
	}
	s.files = append(s.files, places{name, keys})
	unknown, err := decodeTree(s.File, tree)
	if e, ok := errors.AsType[*agentapi.Error](err); ok {
		return refuse(s.Placed(e))
	}
	if err != nil {
		return refuse(err)
	}
	s.Unknown = append(s.Unknown, unknown...)
	if err := keys.Once(); err != nil && textfile.IsJSON(text) { // HCL has blocks several times
		s.Warnings = append(s.Warnings, textfile.In(name, err).Error()+": the last one counts")
	}
	slices.Sort(unknown)
	for _, key := range unknown {
		key = dotted(key)
		if near := meant(key); near != "" {
			at, _ := keys.Find(key)
			s.Warnings = append(s.Warnings, (&textfile.Error{File: name, Line: at.Line, Column: at.Column, Field: key, What: "this key is not known here: " + near + " may be meant"}).Error())
		}
	}
	return nil
}

// meant is the known key that an unknown one is nearest to; "" where none is near.
func meant(key string) string {
	path := slices.DeleteFunc(strings.Split(key, "."), isIndex)
	t := reflect.TypeFor[File]()
	for {
		for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct {
			return ""
		}
		names, fields := textfile.Fields(t, "json")
		if len(path) == 1 {
			return nearest.Of(path[0], names)
		}
		field, ok := fields[path[0]]
		if !ok {
			return ""
		}
		t, path = field.Type, path[1:]
	}
}

func isIndex(name string) bool {
	_, err := strconv.Atoi(name)
	return err == nil
}

func unreadable(name string, err error) error {
	return &agentapi.Error{What: "the configuration cannot be read", Why: err.Error(), Next: "Check the path " + name + " and its permissions."}
}

// Placed is an error about a key with its place: of several files that have it, the last one's counts.
func (s *Source) Placed(err error) error {
	e, ok := errors.AsType[*agentapi.Error](err)
	if !ok || e.Field == "" {
		return err
	}
	field, _, _ := strings.Cut(e.Field, " ") // some are of two keys
	key, _, _ := strings.Cut(field, ".")
	for _, f := range slices.Backward(s.files) {
		if _, ok := f.keys.Find(key); ok {
			at, _ := f.keys.Find(field)
			placed := *e
			placed.Why = (&textfile.Error{File: f.name, Line: at.Line, Column: at.Column, What: e.Why}).Error()
			return &placed
		}
	}
	return err
}
