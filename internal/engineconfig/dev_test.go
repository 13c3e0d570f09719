// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// Only -dev relaxes the checks for plain text and host names. It says so, and a configuration can restore each check.
func TestDevelopmentModeRelaxesChecks(t *testing.T) {
	const public = `client_addr = "0.0.0.0"`
	for _, tc := range []struct {
		defaults Defaults
		text     string
		refused  bool
		hosts    []string
		notices  int
	}{
		{defaults: DevDefaults, hosts: []string{"*"}, notices: 2},
		{defaults: DevDefaults, text: public, hosts: []string{"*"}, notices: 2},
		{defaults: DevDefaults, text: public + ` http_hosts = ["kv"]`, hosts: []string{"kv"}, notices: 1},
		{defaults: DevDefaults, text: public + ` allow_plaintext = false`, refused: true},
		{defaults: ConsulDefaults},
		{defaults: ConsulDefaults, text: public, refused: true},
	} {
		const server = `node_name = "a" data_dir = "/data" server = true bootstrap = true `
		source, err := Input{Defaults: tc.defaults, Fragments: []string{server + tc.text}}.Load()
		if err != nil {
			t.Fatal(err)
		}
		c, err := source.File.Config()
		if errors.Is(err, errPlaintext) != tc.refused || err != nil && !tc.refused {
			t.Fatalf("%+v: %v", tc, err)
		}
		if tc.refused {
			continue
		}
		notices := slices.DeleteFunc(c.Warnings, func(w string) bool { return !strings.HasPrefix(w, "development mode: ") })
		if !slices.Equal(c.HTTPHosts, tc.hosts) || len(notices) != tc.notices {
			t.Errorf("%+v: the host names are %q, and the notices %q", tc, c.HTTPHosts, notices)
		}
	}
}
