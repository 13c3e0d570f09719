// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nearest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// maxDocument bounds what is read of a logs.yaml.
const maxDocument = 1 << 20

// Read reads a logs.yaml. Relative directories are resolved against the file's directory.
func Read(path string) (*Config, error) {
	refuse := func(err error, next string) error {
		return &problem.Cause{What: "the log configuration " + path + " is refused", Why: err.Error(), Next: next, Field: "log_config_file"}
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return nil, refuse(err, "Specify an absolute path.")
	}
	b, err := textfile.Read(abs, maxDocument)
	if err != nil {
		return nil, refuse(err, "Check the path and its permissions.")
	}
	c, err := Parse(b, filepath.Dir(abs))
	if e, ok := errors.AsType[*problem.Cause](err); ok {
		e.What = "the log configuration " + path + " is refused"
		return nil, e
	}
	return c, err
}

// Parse parses a logs.yaml, resolving relative directories against base. An error is an *problem.Cause that names the
// line, key and value.
func Parse(text []byte, base string) (*Config, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		why := strings.TrimPrefix(err.Error(), "yaml: ")
		if strings.Contains(why, "cannot start any token") && bytes.Contains(text, []byte("\n\t")) {
			why += ": indent lines with spaces, not tabs"
		}
		return nil, &problem.Cause{What: refused, Why: why, Next: "Correct the file; `holdfast start -help` shows an example."}
	}
	c := Default()
	if err := c.decode(tree(&doc, map[*yaml.Node]textfile.Value{}), base); err != nil {
		return nil, err
	}
	return c, nil
}

// tree converts a YAML node. Every scalar but null is a string, and only scalars have Raw. Aliases share the
// value in anchors, so they cannot multiply the size of a document.
func tree(n *yaml.Node, anchors map[*yaml.Node]textfile.Value) textfile.Value {
	v := textfile.Value{Line: n.Line, Column: n.Column}
	if n.Anchor != "" {
		anchors[n] = textfile.Value{Line: n.Line, Is: textfile.List{}} // for an alias inside its own anchor; no key accepts it
		defer func() { anchors[n] = v }()
	}
	var items textfile.List
	for _, child := range n.Content {
		items = append(items, tree(child, anchors))
	}
	switch n.Kind {
	case yaml.DocumentNode:
		v = items[0]
	case yaml.AliasNode:
		v = anchors[n.Alias]
	case yaml.SequenceNode:
		v.Is = items
	case yaml.MappingNode:
		var o textfile.Object
		for pair := range slices.Chunk(items, 2) {
			o = append(o, textfile.Member{Key: string(pair[0].Raw), Line: pair[0].Line, Column: pair[0].Column, Value: pair[1]})
		}
		v.Is = o
	case yaml.ScalarNode:
		if v.Raw = []byte(n.Value); n.ShortTag() != "!!null" {
			v.Is = n.Value
		}
	}
	return v
}

const refused = "the log configuration is refused"

// wrong is an error about a value. It quotes a scalar.
func wrong(n textfile.Value, at, why, next string) error {
	what := at
	if n.Raw != nil {
		what = fmt.Sprintf("%s = %q", at, n.Raw)
	}
	return &problem.Cause{What: refused, Why: fmt.Sprintf("line %d: %s: %s", n.Line, what, why), Next: next, Field: at}
}

// wrongKey is an error about a key of the mapping at. It does not quote the value.
func wrongKey(m textfile.Member, at, why, next string) error {
	return wrong(textfile.Value{Line: m.Line}, textfile.Join(at, m.Key), why, next)
}

// valueReader reads the value of one key. at is the key's path in the document.
type valueReader = func(at string, n textfile.Value) error

// keys maps the allowed keys of a mapping to their readers.
type keys map[string]valueReader

// foreign lists CockroachDB's keys that are not supported.
var foreign = []string{
	"auditable", "capture-stray-errors", "compression", "disable-keep-alives", "exit-on-error", "file-based-headers",
	"format-options", "max-in-flight", "no-color", "otlp-defaults", "otlp-servers", "redact", "redactable", "unsafe-tls",
}

// mapping reads a mapping and rejects unknown keys. Null counts as an empty mapping.
func mapping(at string, n textfile.Value, known keys) error {
	pairs, err := pairs(at, n)
	if err != nil {
		return err
	}
	for _, p := range pairs {
		read, ok := known[p.Key]
		if !ok {
			why := "unknown key"
			if slices.Contains(foreign, p.Key) {
				why = "a CockroachDB key that is not supported"
			} else if near := nearest.Of(p.Key, slices.Sorted(maps.Keys(known))); near != "" {
				why += ": " + near + " may be the intended key"
			}
			return wrongKey(p, at, why, "Omit it. The supported keys are "+strings.Join(slices.Sorted(maps.Keys(known)), ", ")+".")
		}
		if err := read(textfile.Join(at, p.Key), p.Value); err != nil {
			return err
		}
	}
	return nil
}

// pairs returns the members of a mapping, and rejects a repeated key.
func pairs(at string, n textfile.Value) (textfile.Object, error) {
	all, ok := n.Is.(textfile.Object)
	if !ok && n.Is != nil {
		return nil, wrong(n, cmp.Or(at, "the document"), "not a mapping", "Put its keys below it, indented, each with a colon.")
	}
	seen := map[string]bool{}
	for _, p := range all {
		switch {
		case p.Key == "":
			return nil, wrong(textfile.Value{Line: p.Line}, cmp.Or(at, "the document"), "a key that is not a plain string", "Use plain keys.")
		case seen[p.Key]:
			return nil, wrongKey(p, at, "specified twice", "Keep one of them.")
		}
		seen[p.Key] = true
	}
	return all, nil
}

// named returns a reader for a mapping of names to sinks. It reads each sink over a copy of defaults, and appends the
// sinks to *to in the order of their names.
func named[T any](to *[]T, defaults T, read func(sink *T, at string, n textfile.Value) error) valueReader {
	return func(at string, n textfile.Value) error {
		all, err := pairs(at, n)
		if err != nil {
			return err
		}
		for _, p := range slices.SortedFunc(slices.Values(all), func(a, b textfile.Member) int { return strings.Compare(a.Key, b.Key) }) {
			if !nameRE.MatchString(p.Key) {
				return wrongKey(p, at, "not a valid name", "Use up to 40 letters, digits, dashes and underscores.")
			}
			sink := defaults
			if err := read(&sink, textfile.Join(at, p.Key), p.Value); err != nil {
				return err
			}
			*to = append(*to, sink)
		}
		return nil
	}
}
