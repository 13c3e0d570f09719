// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import "testing"

func TestUnfederated(t *testing.T) {
	const wan = `retry_join_wan = ["127.0.0.2"] `
	for text, want := range map[string]string{
		wan:                   "retry_join_wan",
		`retry_join_wan = []`: "",
		wan + `other_datacenters { name = "dc2" addresses = ["127.0.0.2:8500"] }`: "",
		`primary_datacenter = "dc2"`:                 "",
		`primary_datacenter = "DC1"` + denyByDefault: "",
		`primary_datacenter = "dc2"` + denyByDefault: "primary_datacenter",
	} {
		s, err := Input{Defaults: ConsulDefaults, Fragments: []string{`server = true bootstrap = true data_dir = "/d" node_name = "a"`, text}}.Load()
		if err != nil {
			t.Fatal(err)
		}
		c, err := s.File.Config()
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, u := range s.Unfederated(c) {
			got += u.Key
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
