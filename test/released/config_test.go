// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/logs"
)

// TestConfigurations checks that engine configuration files parse to the same values as in each release.
func TestConfigurations(t *testing.T) {
	sameValues(t, "config", func(path string) (any, error) {
		f, _, err := engineconfig.Read([]string{path}, nil)
		if err != nil {
			return nil, err
		}
		c, err := f.Config()
		if err != nil {
			return nil, err
		}
		c.Warnings, c.Alerts, c.Ignored = nil, nil, nil // human-readable texts may change
		return c, nil
	})
}

// TestLogConfigurations checks that logging configuration files parse to the same values as in each release.
func TestLogConfigurations(t *testing.T) {
	sameValues(t, "logs", func(path string) (any, error) {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		return logs.Parse(text, "/etc/holdfast")
	})
}

// TestSpecs checks that node specs parse to the same values as in each release, including defaults.
func TestSpecs(t *testing.T) {
	sameValues(t, "spec", func(path string) (any, error) {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		spec, err := agentapi.DecodeSpec(f)
		if err != nil {
			return nil, err
		}
		spec = spec.WithDefaults()
		return spec, spec.Validate()
	})
}

// sameValues parses each file in a folder of each release, and expects the values recorded in the file of the same name plus
// ".txt".
func sameValues(t *testing.T, folder string, read func(path string) (any, error)) {
	forEachRelease(t, func(t *testing.T, r release) { r.sameValues(t, folder, read) })
}

func (r release) sameValues(t *testing.T, folder string, read func(path string) (any, error)) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(r.commit, folder, "*"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no files: %v", err)
	}
	for _, path := range files {
		name := filepath.Base(path)
		if strings.HasSuffix(name, ".txt") {
			continue
		}
		v, err := read(path)
		if err != nil {
			t.Errorf("%s is refused: %v", name, err)
			continue
		}
		text, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		now := values(t, text)
		for _, line := range r.recorded(t, filepath.Join(folder, name+".txt"), "What "+name+" says.", func() []string { return now }) {
			if !slices.Contains(now, line) {
				t.Errorf("%s: the parsed values no longer include %s", name, line)
			}
		}
	}
}

// values returns one line for each leaf of a JSON document, such as `stores.0.path = "/data"`. Nulls, empty lists and
// empty objects are omitted.
func values(t *testing.T, text []byte) []string {
	t.Helper()
	var v any
	if err := json.Unmarshal(text, &v); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return leaves("", v)
}

func leaves(at string, v any) (lines []string) {
	switch v := v.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			lines = append(lines, leaves(at+"."+key, v[key])...)
		}
	case []any:
		for i, e := range v {
			lines = append(lines, leaves(fmt.Sprint(at, ".", i), e)...)
		}
	case nil:
	default:
		b, err := json.Marshal(v)
		if err != nil {
			panic(err) // v was decoded from JSON
		}
		lines = append(lines, strings.TrimPrefix(at, ".")+" = "+string(b))
	}
	return lines
}
