// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"errors"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
)

func validConfig() Config {
	return Config{
		Place: Place{Project: "holdfast-test", Cluster: "orders"},
		Machines: Machines{
			Network: "default", MachineType: "c3-standard-4", Image: "projects/debian-cloud/global/images/family/debian-12",
			Nodes:  map[string]machines.Node{"a": {Zone: "us-east4-a"}, "b": {Zone: "us-central1-a"}, "c": {Zone: "us-west2-a"}},
			Stores: []machines.Disk{{Type: "hyperdisk-balanced", IOPS: 3000, ThroughputMiBs: 140}}, SideDisk: machines.Disk{Type: "pd-ssd"},
			ServiceAccount: "node@holdfast-test.iam.gserviceaccount.com", SSHRanges: []string{"203.0.113.0/24"},
			Labels: map[string]string{"team": "orders"}, User: "ops", PublicKey: "ssh-ed25519 AAAA ops@desk",
		},
	}
}

// Validate reports all invalid values together, without calling the API.
func TestValidate(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*Config)
		want   []error
	}{
		{"good", func(*Config) {}, nil},
		{"upper case", func(c *Config) { c.Cluster = "Orders" }, []error{ErrName}},
		{"several", func(c *Config) { c.Cluster, c.User, c.PublicKey = "1x", "a b", "x" }, []error{ErrName, errKey}},
		{"zone", func(c *Config) { c.Nodes["a"] = machines.Node{Zone: "us-east4"} }, []error{ErrZone}},
		{"image", func(c *Config) { c.Image = "global/snapshots/s" }, []error{errPath}},
		{"network", func(c *Config) { c.Network = "" }, []error{ErrEmpty}},
		{"subnetworks", func(c *Config) {
			c.Network = ""
			c.Nodes = map[string]machines.Node{"a": {Zone: "us-east4-a", Subnetwork: "s"}}
		}, nil},
		{"range", func(c *Config) { c.SSHRanges = []string{"10.0.0.1/8"} }, []error{errRange}},
		{"range of the other family", func(c *Config) { c.SSHRanges = []string{"203.0.113.0/24", "2001:db8::/32"} }, []error{errFamilies}},
		{"label of another script", func(c *Config) { c.Labels = map[string]string{"équipe": "größe"} }, nil},
		{"label", func(c *Config) { c.Labels = map[string]string{"Team": "x"} }, []error{errLabel}},
		{"reserved label", func(c *Config) { c.Labels = map[string]string{"holdfast-node": "x"} }, []error{errReserved}},
		{"account", func(c *Config) { c.ServiceAccount, c.ByServiceAccount = "", true }, []error{errNoAccount}},
		{"a node's name like another's disk", func(c *Config) { c.Nodes["a-data-1"] = machines.Node{Zone: "us-east4-a"} }, []error{errSameName}},
		{"no nodes", func(c *Config) { c.Nodes = nil }, []error{ErrNoNodes}},
	} {
		cfg := validConfig()
		tc.change(&cfg)
		err := cfg.WithDefaults().Validate()
		if (err == nil) != (len(tc.want) == 0) {
			t.Errorf("%s: %v", tc.name, err)
		}
		for _, want := range tc.want {
			if !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", tc.name, err, want)
			}
		}
	}
}
