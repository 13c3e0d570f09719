// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// Consul starts with these entries too.
func TestMalformedSeedsAreIgnored(t *testing.T) {
	for _, entry := range []string{"api_token=SECRET", "provder=aws secret_access_key=SECRET", "provider = aws key = SECRET", "token:SECRET", "SECRET=="} {
		for _, role := range []string{"server = true", "server = false"} {
			for _, valid := range [][]string{nil, {"b=127.0.0.2"}} {
				s, err := Input{Fragments: []string{`data_dir = "/d" node_name = "a" ` + role}}.Load()
				if err != nil {
					t.Fatal(err)
				}
				s.File.RetryJoin = append([]string{entry}, valid...)
				running := s.Running()
				c, err := s.File.Config()
				if err != nil {
					t.Fatalf("%s, %s: %v", entry, role, err)
				}
				if (c.Client == nil || c.Client.AwaitJoin || !slices.Equal(c.Client.Join, valid)) && (c.Finds == nil || c.Finds.Expect != 0 || !slices.Equal(c.Finds.Join, valid)) {
					t.Errorf("%s, %s: %+v and %+v, want a node that only joins %v", entry, role, c.Client, c.Finds, valid)
				}
				out, err := json.Marshal([]any{running, c.Warnings})
				if err != nil || strings.Contains(string(out), "SECRET") || !strings.Contains(string(out), "ignoring entry 1 of retry_join") {
					t.Errorf("%s, %s: %s, %v", entry, role, out, err)
				}
			}
		}
	}
}

// Consul starts with the entries that it can use.
func TestUnusableCloudEntryIsIgnoredBesideAnother(t *testing.T) {
	c, err := configOf(ConsulDefaults, `node_name = "a" bind_addr = "127.0.0.1" allow_plaintext = true retry_join = ["provider=k8s", "127.0.0.2"]`)
	if err != nil || !slices.Equal(c.Client.Join, []string{"127.0.0.2"}) {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestClientWithoutSeedsAwaitsJoin(t *testing.T) {
	if c, err := configOf(ConsulDefaults, `node_name = "a"`); err != nil || !c.Client.AwaitJoin {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestValidSeedsAreShown(t *testing.T) {
	for _, entry := range []string{"10.0.0.1", "a=db1", "provider=gce label=a:b", `{{ GetPrivateIP }}`, `a={{ GetInterfaceIP "lo" }}:8300`} {
		if got := shownJoin(entry); got != entry {
			t.Errorf("%s is shown as %s", entry, got)
		}
	}
}

// The test fails if the check stops at the first malformed entry, because the whole key is then dropped.
func TestAllMalformedSeedsAreReported(t *testing.T) {
	for name, entries := range map[string]string{
		"discovery":   `"api_token=SECRET", "127.0.0.2", "token:SECRET"`,
		"static list": `"api_token=SECRET", "a=127.0.0.1:8300", "token:SECRET"`,
		"providers":   `"provider=aws key=SECRET", "127.0.0.2", "provider=azure key=SECRET"`,
		"mixed":       `"token:SECRET", "127.0.0.2", "provider=aws key=SECRET"`,
	} {
		got := FormatChanges(changesOf(`server = true data_dir = "/d" node_name = "a" bind_addr = "127.0.0.1" retry_join = [` + entries + `]`))
		if !strings.Contains(got, "entry 1 ") || strings.Contains(got, "entry 2 ") || !strings.Contains(got, "entry 3 ") || strings.Contains(got, "SECRET") {
			t.Errorf("%s: want entries 1 and 3 without their values:\n%s", name, got)
		}
	}
}

// A valid entry with credentials is obeyed, and no report or value contains them.
func TestValidCloudCredentialsAreNotShown(t *testing.T) {
	for _, entry := range []string{
		"provider=aws tag_key=a tag_value=b access_key_id=SECRET secret_access_key=SECRET session_token=SECRET",
		"provider=azure tag_name=a tag_value=b secret_access_key=SECRET", "provider=aws tag_key=a tag_value=b secret_acess_key=SECRET SECRET==",
	} {
		text := `data_dir = "/d" node_name = "a" bind_addr = "127.0.0.1" allow_plaintext = true retry_join = ["` + entry + `"]`
		report := validate(ConsulDefaults, text)
		if verdictOf(report, "retry_join") != Obeyed {
			t.Errorf("%s: %+v", entry, report)
		}
		file := File{RetryJoin: []string{entry}}
		encoded, err := json.Marshal(report)
		shown := fmt.Sprint(string(encoded), changesOf(text), file.Values())
		if err != nil || strings.Contains(shown, "SECRET") {
			t.Errorf("%s: %s, %v", entry, shown, err)
		}
	}
}
