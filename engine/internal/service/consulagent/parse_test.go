// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
)

func TestParseTokens(t *testing.T) {
	type tokens = map[acl.TokenKind]string
	for text, want := range map[string]tokens{
		`{}`: {},
		`{"agent": "a", "default": "b", "dns": "", "future": "c"}`: {acl.TokenAgent: "a", acl.TokenDefault: "b"},
		`{"config_file_service_registration": "a"}`:                {acl.TokenRegistration: "a"},
		`{"agent_master": "old"}`:                                  {acl.TokenRecovery: "old"},
		`{"agent_master": "old", "agent_recovery": "new"}`:         {acl.TokenRecovery: "new"},
		`{"agent": "two\nlines"}`:                                  nil,
		``:                                                         nil,
	} {
		if got := parseTokens([]byte(text)); !maps.Equal(got, want) || (got == nil) != (want == nil) {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}

func TestParseResult(t *testing.T) {
	for text, want := range map[string]bool{
		`{"CheckID": "c", "Status": "warning", "Expires": 101}`: true,
		`{"CheckID": "c", "Status": "warning", "Expires": 100}`: false,
		`{"CheckID": "c", "Status": "unknown", "Expires": 101}`: false,
		``: false,
	} {
		if _, r := parseResult([]byte(text), time.Unix(100, 0)); (r != nil) != want {
			t.Errorf("%s: got %v", text, r)
		}
	}
}

// FuzzFiles checks that what the parsers accept is stable: an adopted entry needs no registration when it is returned.
func FuzzFiles(f *testing.F) {
	files := os.DirFS("testdata/agent")
	must(f, fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := fs.ReadFile(files, name)
		f.Add(b)
		return err
	}))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, secret := range parseTokens(b) {
			if !acl.WellFormed(secret) {
				t.Errorf("accepted the token %q", secret)
			}
		}
		s := &sources{defined: localstate.NewEntries(), current: localstate.NewEntries()}
		results := map[string]*storedResult{}
		if id, r := parseResult(b, time.Unix(0, 0)); r != nil {
			results[id] = r
		}
		if id, service := parseService(b, nodeName); service != nil {
			s.stored.services = map[string]*storedService{id: service}
		}
		if id, check := parseCheck(b, nodeName); check != nil {
			s.stored.checks = map[string]*storedCheck{id: check}
			if owner := check.listed.ServiceID; owner != "" {
				text, err := json.Marshal(map[string]map[string]string{"Service": {"ID": owner, "Service": "web"}})
				must(t, err)
				_, service := parseService(text, nodeName)
				s.stored.services = map[string]*storedService{owner: service}
			}
		}
		s.listed = listingOf(s, results)
		s.current = translate(s).entries
		for _, st := range plan(s, nodeTokens{}) {
			if st.path != "/v1/agent/check/update/"+st.about.id {
				t.Errorf("returning an unchanged entry sends %s", st.path)
			}
		}
	})
}
