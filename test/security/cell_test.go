// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package security

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func mustParse(t *testing.T, text string) Cell {
	t.Helper()
	c, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestEveryCellHasItsOwnName(t *testing.T) {
	for _, c := range slices.Concat(All(), Fixed) {
		if parsed := mustParse(t, c.String()); parsed != c {
			t.Fatalf("%s is parsed as %s", c, parsed)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for text, want := range map[string]string{
		"":                      "is not a setting",
		"rpc-tls,acl":           `"acl" is not a setting`,
		"http-off":              "it has no API",
		"auto-encrypt":          "needs certificates",
		"rpc-strict,host-names": "no control",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestCovering(t *testing.T) {
	const budget = 30 // a cell costs up to 8 seconds of CPU time
	all := All()
	var former []Cell
	for seed := range uint64(3) {
		cells := Covering(seed)
		if len(cells) > budget || !slices.Equal(cells[:len(Fixed)], Fixed) || slices.Equal(cells, former) {
			t.Errorf("seed %d has the %d cells %v", seed, len(cells), cells)
		}
		former = cells
		for a := range settings {
			for b := range a {
				hasBoth := func(c Cell) bool { return c.Has(a) && c.Has(b) && !c.Has(RPCIncomplete) }
				if !slices.ContainsFunc(cells, hasBoth) && slices.ContainsFunc(all, hasBoth) {
					t.Errorf("seed %d has no cell with %s and %s", seed, a, b)
				}
			}
		}
	}
	if !slices.Equal(Covering(2), former) {
		t.Error("a seed does not repeat its cells")
	}
}

func TestTLSKeys(t *testing.T) {
	const files = `"ca_file":"ca.crt","cert_file":"node.crt","key_file":"node.key"`
	server, client := Party{Role: Server, Flaw: Proper}, Party{Role: ClientNode, Flaw: Proper}
	for _, c := range []struct {
		cell  string
		party Party
		want  string
	}{
		{"rpc-plain", server, `{}`},
		{"rpc-incomplete", server, `{"tls":{"internal_rpc":{"verify_incoming":true}}}`},
		{"rpc-plain,https", server, `{"tls":{"https":{"cert_file":"node.crt","key_file":"node.key"}}}`},
		{"rpc-tls,https-mutual", server, `{"tls":{"https":{` + files + `,"verify_incoming":true},"internal_rpc":{` + files + `}}}`},
		{"rpc-mutual,https,flat-keys", server, `{` + files + `,"verify_incoming_rpc":true,"verify_outgoing":true}`},
		{"rpc-mutual,https-mutual,flat-keys", server, `{` + files + `,"verify_incoming":true,"verify_outgoing":true}`},
		{
			"rpc-strict,https,defaults-block", server,
			`{"tls":{"defaults":{` + files + `,"verify_incoming":true,"verify_outgoing":true},"https":{"verify_incoming":false},"internal_rpc":{"verify_server_hostname":true}}}`,
		},
		{"rpc-tls,auto-encrypt,flat-keys", server, `{"auto_encrypt":{"allow_tls":true},` + files + `}`},
		{"rpc-tls,auto-encrypt,flat-keys", client, `{"auto_encrypt":{"tls":true},"ca_file":"ca.crt"}`},
		{"rpc-strict,auto-encrypt,flat-keys", Party{Role: ClientNode, Flaw: OtherCA}, `{` + files + `,"verify_outgoing":true}`},
		{"rpc-strict,https-mutual,auto-encrypt", Party{Role: ClientNode, Flaw: NoCertificate}, `{}`},
	} {
		node := Node{Party: c.party}
		config := mustParse(t, c.cell).Config(node)
		for key := range NewCell().Config(node) {
			delete(config, key)
		}
		got, err := json.Marshal(config)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c.want, string(got)); diff != "" {
			t.Errorf("%s, %s: %s", c.cell, c.party, diff)
		}
	}
}

// TestFlawsChangeTheFile fails if a flawed node is really a control. Wrong certificates are in other files.
func TestFlawsChangeTheFile(t *testing.T) {
	for _, c := range Covering(0) {
		for _, p := range slices.Concat(c.FlawedNodes(Server), c.FlawedNodes(ClientNode)) {
			same := cmp.Equal(c.Config(Node{Party: p}), c.Config(Node{Party: Party{Role: p.Role, Flaw: Proper}}))
			if same && p.Flaw != OtherCA && p.Flaw != ClientCertificate {
				t.Errorf("%s: %s has the file of a proper node", c, p)
			}
		}
	}
}
