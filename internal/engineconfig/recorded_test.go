// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestRecorded compares what configurations mean with testdata/recorded. A changed hash restarts engines after an upgrade.
//
//	files [consul]  merges texts that are separated by "+", and prints the whole outcome
//	keys            prints one line for each KEY = VALUE; see summarizeKey
func TestRecorded(t *testing.T) {
	datadriven.Walk(t, "testdata/recorded", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "files" {
				in := Input{Fragments: strings.Split(d.Input, "\n+\n")}
				if d.HasArg("consul") {
					in.Defaults = ConsulDefaults
				}
				return outcomeOf(in).text
			}
			if testing.Short() {
				return d.Expected
			}
			var out strings.Builder
			for line := range strings.SplitSeq(d.Input, "\n") {
				key, value, _ := strings.Cut(line, " = ")
				fmt.Fprintln(&out, summarizeKey(key, value))
			}
			return out.String()
		})
	})
}

// summarizeKey returns, for a server in HCL and a client node in JSON, the hash and the verdicts on the key, on a value
// of the wrong type and on a misspelling. A digest of the whole outcomes follows; "files" shows what it covers.
func summarizeKey(key, value string) string {
	const node = `node_name = "a" data_dir = "/d" certs_dir = "/c" ports { dns = 8600 } acl { enabled = true } `
	line := fmt.Sprintf("%-46s", key)
	digest := sha256.New()
	for _, role := range []struct{ base, leaf, block string }{
		{node, "%s = %s", "%s { %s }"},
		{node + `server = false retry_join = ["127.0.0.9"]`, "{%q: %s}", "{%q: %s}"},
	} {
		for i, set := range [][2]string{{key, value}, {key, "[[2]]"}, {key + "x", value}} {
			text := set[1]
			format := role.leaf
			for _, name := range slices.Backward(strings.Split(set[0], ".")) {
				text = fmt.Sprintf(format, name, text)
				format = role.block
			}
			o := outcomeOf(Input{Fragments: []string{role.base, text}})
			digest.Write([]byte(o.text))
			if i == 0 {
				line += fmt.Sprintf(" | %-16s", o.hash)
			}
			line += fmt.Sprintf(" %-7s", verdictOf(o.report, set[0]))
		}
	}
	return fmt.Sprintf("%s | %.4x", line, digest.Sum(nil))
}

type outcome struct {
	text, hash string
	report     Report
}

// outcomeOf describes what the engine and the validate command do with an input.
func outcomeOf(in Input) outcome {
	var out strings.Builder
	build := func(s *Source) (*Config, error) { return s.File.Config() }
	o := outcome{hash: "-", report: in.Validate(build)}
	s, err := in.Load()
	var c *Config
	if err == nil {
		c, err = build(s)
		err = s.Placed(err)
	}
	if err != nil {
		fmt.Fprintln(&out, "error:", err)
	} else {
		o.hash = c.Hash()
		fmt.Fprintln(&out, "hash:", o.hash)
		for _, warning := range slices.Concat(s.Warnings, s.IgnoredWarnings(c)) {
			fmt.Fprintln(&out, "warning:", warning)
		}
		c.Ignored = nil // the verdicts have the reasons for the keys that are set
		printFields(&out, "config", reflect.ValueOf(c))
	}
	fmt.Fprintln(&out, "valid:", o.report.Valid)
	if o.report.Error != nil {
		fmt.Fprintln(&out, "problem:", o.report.Error)
	}
	for _, k := range o.report.Keys {
		fmt.Fprintln(&out, strings.TrimSpace(fmt.Sprintf("%s: %s:%d %s  %s  %s", k.Verdict, k.Source, k.Line, k.Name, k.Reason, k.Next)))
	}
	changes := in.Changes(build, func(*Source, bool) []Change { return nil })
	o.text = out.String() + strings.ReplaceAll(FormatChanges(changes), "\n\n", "\n")
	return o
}

// printFields prints the fields that are not zero, so that a new field changes no record.
func printFields(out *strings.Builder, path string, v reflect.Value) {
	if v.IsZero() {
		return
	}
	v = reflect.Indirect(v)
	switch {
	case v.Kind() == reflect.Struct && !v.Type().Implements(reflect.TypeFor[fmt.Stringer]()):
		for i := range v.NumField() {
			printFields(out, path+"."+v.Type().Field(i).Name, v.Field(i))
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			printFields(out, fmt.Sprintf("%s.%d", path, i), v.Index(i))
		}
	default:
		fmt.Fprintf(out, "%s = %v\n", path, v)
	}
}
