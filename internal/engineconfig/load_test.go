// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// write creates a file in a new temporary directory and returns its path.
func write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestLoad checks that HCL and JSON are accepted with a BOM and CRLF, and that probable mistakes are reported with
// their position.
func TestLoad(t *testing.T) {
	hcl := write(t, "engine.hcl", "\ufeff# ours\r\nnode_name = \"a\"\r\nlog_levl = \"debug\"\r\nstores { path = \"/d/1\" }\r\nstores { pth = \"/d/2\" }\r\nconnect { }\r\n")
	json := write(t, "engine.json", "\ufeff{\"node_name\": \"b\",\r\n \"ports\": {\"htp\": 1},\r\n\"node_name\": \"c\"}\r\n")
	s, err := Load([]string{hcl, json}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if s.File.NodeName != "c" || len(s.File.Stores) != 2 || s.File.Stores[0].Path != "/d/1" {
		t.Errorf("%+v", s.File)
	}
	if diff := cmp.Diff([]string{
		hcl + ":3:1: log_levl: unknown key: log_level may be the intended key",
		hcl + ":5:10: stores.1.pth: unknown key: path may be the intended key",
		json + ":3:1: node_name: specified twice, first on line 1: the last value is used",
		json + ":2:19: ports.htp: unknown key: http may be the intended key",
	}, s.Warnings); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]string{"connect", "log_levl", "ports.htp", "stores[1].pth"}, s.Unknown); diff != "" {
		t.Error(diff)
	}
}

// TestPlaced checks that an error names the last file that sets the key, and the line.
func TestPlaced(t *testing.T) {
	first, second := write(t, "1.hcl", "data_dir = \"/d\"\nlog_level = \"loud\""), write(t, "2.json", "{\n\"log_level\": \"louder\"}")
	for _, tc := range []struct{ files, want string }{
		{first, `1.hcl:2:1: log_level = "loud": unknown value`},
		{first + " " + second, `2.json:2:14: log_level = "louder": unknown value`},
		{write(t, "3.json", `{"log_level": "info"}`), "stores or data_dir = \"\": empty"},
		{write(t, "4.hcl", "data_dir = \"x\""), "4.hcl:1:1: data_dir = \"x\": not a clean absolute path"},
	} {
		s, err := Load(strings.Fields(tc.files), nil)
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.File.Config()
		if err = s.Placed(err); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%v, want %s", err, tc.want)
		}
	}
}

// TestRefusedFiles checks the messages for files that cannot be parsed.
func TestRefusedFiles(t *testing.T) {
	for text, want := range map[string]string{
		`{"ports": {"http": "x"}}`:                ":1:20: ports.http: must be a whole number",
		"{\"a\": 1,\n}":                           ":2:1: trailing comma before }",
		"bootstrap_expect = 99999999999999999999": ":1:20: invalid number: value out of range",
		"\nnode_name = \"\\400\"":                 ":2:13: this is not valid HCL",
		"ports = 3":                               ":1:1: ports is a block: use ports { … }",
		"server = \"maybe\"":                      ":1:1: server: must be true or false",
		"node_name = \"a\"\nports { ":             ":2:",
		"node = \"a\"\nnode_name = \"b\"":         "node and node_name are the same key",
		"node_name = \"a\"\nx = \xe9":             ":2:5: this is not UTF-8 text",
	} {
		_, err := Load([]string{write(t, "engine", text)}, nil)
		e, ok := errors.AsType[*problem.Cause](err)
		if !ok || !strings.Contains(e.Why, "engine"+want) && !strings.Contains(e.Why, want) || e.What != "the configuration is refused" || e.Next == "" {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
