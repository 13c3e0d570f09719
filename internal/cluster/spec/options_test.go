// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"cmp"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func TestUnsafeOptions(t *testing.T) {
	servers, withClient := map[string]Node{"a": {}}, map[string]Node{"a": {}, "web": {Client: true}}
	newKey := options.Options{GossipKeyVersion: "1"}
	for name, tc := range map[string]struct {
		old, want Cluster
		refused   string
	}{
		"default datacenter":       {want: Cluster{Options: options.Options{Datacenter: "dc1"}}},
		"another datacenter":       {want: Cluster{Options: options.Options{Datacenter: "east"}}, refused: "datacenter"},
		"key with servers":         {old: Cluster{Nodes: servers}, want: Cluster{Nodes: servers, Options: newKey}},
		"key with a client":        {old: Cluster{Nodes: withClient}, want: Cluster{Nodes: withClient, Options: newKey}, refused: "gossip_key_version"},
		"key as the client leaves": {old: Cluster{Nodes: withClient}, want: Cluster{Nodes: servers, Options: newKey}},
	} {
		got := ""
		for _, p := range UnsafeOptions(tc.old, tc.want) {
			got += p.Field
		}
		if got != tc.refused {
			t.Errorf("%s: refused %q, want %q", name, got, tc.refused)
		}
	}
}

func TestZoneLocality(t *testing.T) {
	d := Cluster{Nodes: map[string]Node{"a": {}, "b": {}}, Cloud: &machines.Cluster{Nodes: map[string]machines.Node{"a": {Zone: "us-east4-a"}}}}
	if a, b := d.ZoneLocality("a"), d.ZoneLocality("b"); a != "region=us-east4,zone=us-east4-a" || b != "" {
		t.Errorf("a: %q, b: %q", a, b)
	}
}

func TestPlaceOfLogFile(t *testing.T) {
	local, ssh, gce := Location{Directory: "/c"}, Location{Machines: map[string]Machine{}}, Location{Project: "p"}
	for _, tc := range []struct {
		where   Location
		file    string
		refused bool
	}{
		{local, "", false},
		{local, "logs/", false},
		{local, "./logs/a/b.log", false},
		{local, "logs", true},
		{local, "engine.log", true},
		{local, "logs/../engine.log", true},
		{local, "/var/log/holdfast/a.log", true},
		{ssh, "/var/log/holdfast/a.log", false},
		{ssh, "/var/log/holdfast/..", true},
		{ssh, "/var/log/holdfast2/", true},
		{gce, "/var/log/holdfast/", false},
		{gce, "logs/a.log", true},
		{Location{}, "a.log", false},
	} {
		found := invalidOptions(Cluster{Location: tc.where, Options: options.Options{LogFile: tc.file}})
		if (len(found) > 0) != tc.refused {
			t.Errorf("%q at %v: the errors are %v", tc.file, tc.where, found)
		}
	}
}

func TestUnusableConsulAgent(t *testing.T) {
	for _, tc := range []struct {
		field  string
		change func(*Cluster)
	}{
		{"", func(*Cluster) {}},
		{"consul_agent", func(d *Cluster) { d.Pool = nil }},
		{"consul_agent", func(d *Cluster) { d.Location.Directory = "/srv" }},
		{"consul_agent.dns_address", func(d *Cluster) { d.Ports.DNS = 0 }},
		{"consul_agent.http_address", func(d *Cluster) { d.Options.ConsulAgent.HTTPAddress = "0.0.0.0:8500" }},
		{"", func(d *Cluster) {
			d.Options.ConsulAgent.DNSAddress, d.Options.Addresses.DNS = "0.0.0.0:8600", "0.0.0.0"
		}},
	} {
		d := Cluster{Pool: &Pool{}}
		d.Ports.DNS = 8600
		d.Options.ConsulAgent = options.ConsulAgent{DataDir: "/opt/consul", HTTPAddress: "127.0.0.1:8500", DNSAddress: "127.0.0.1:8600"}
		tc.change(&d)
		if got := cmp.Or(unusableConsulAgent(d), &problem.Error{}); got.Field != tc.field {
			t.Errorf("got %q (%s), want %q", got.Field, got.Why, tc.field)
		}
	}
}
