// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build root && programs

package gce

import (
	"fmt"
	"strings"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const withMOTD = `
resource "holdfast_cluster" "this" {
  provision = [{ name = "motd", file = { path = "/etc/motd", content = "orders\n" } }]
}
`

// TestMachineDrift changes a machine and a firewall rule by hand. The plan shows each change, and the apply does what the plan
// shows. TestAccDrift of internal/provider covers the changes that need no systemd, and TestSettingsDrift covers drop-ins.
func TestMachineDrift(t *testing.T) {
	tier.Need(t, tier.Long)
	c := newCloud(t, ofContainers)
	c.zones = map[string]string{"a": c.zones["a"]}
	c.configure("zones", fmt.Sprintf(`{ a = %q }`, c.zones["a"]))
	c.tf.File(t, "motd_override.tf", withMOTD)
	c.tf.Apply(t)

	const unit = "/etc/systemd/system/holdfast-engine.service"
	onMachine := func(script string) func() {
		return func() { c.output(t, "a", "sudo sh -ec '"+script+"'") }
	}
	for _, tc := range []struct {
		name   string
		change func()
		shows  []string
		unless string // a command that succeeds if the agent has repaired the change automatically
	}{
		{name: "a provisioned file is edited", change: onMachine("echo other >/etc/motd"), shows: []string{"node a: provision:", "motd"}},
		{name: "the unit is edited", change: onMachine("echo Nice=1 >>" + unit + "; systemctl daemon-reload"),
			shows: []string{"write " + unit + ": Nice differs"}},
		{name: "the engine runs from an edited unit", change: onMachine("echo Nice=1 >>" + unit + "; systemctl daemon-reload; systemctl restart holdfast-engine"),
			shows: []string{"write " + unit + ": Nice differs", "restart engine"}},
		{name: "the unit is disabled, and the agent enables it",
			change: onMachine(`systemctl disable holdfast-engine; timeout 50 sh -c "until systemctl -q is-enabled holdfast-engine; do sleep 0.2; done"`),
			shows:  []string{"No changes"}},
		{name: "the side disk is unmounted", change: onMachine("systemctl stop holdfast-engine; umount /srv/holdfast/side"), shows: []string{"mount", "/srv/holdfast/side"},
			unless: "mountpoint -q /srv/holdfast/side"},
		{name: "the firewall rule gets another source", change: func() {
			rule := "holdfast-" + c.name + "-nodes"
			c.done(c.firewalls.Patch(t.Context(), &computepb.PatchFirewallRequest{Project: c.project, Firewall: rule,
				FirewallResource: &computepb.Firewall{Name: &rule, SourceTags: []string{"everybody"}}}))
		}, shows: []string{"firewall rule holdfast-" + c.name + "-nodes", "everybody"}},
		{name: "another tool replaces the labels of the machine and its only data disk", change: func() {
			zone, name, labels := c.zones["a"], c.name+"-a", map[string]string{"cost-center": "42"}
			c.done(c.instances.SetLabels(t.Context(), &computepb.SetLabelsInstanceRequest{Project: c.project, Zone: zone, Instance: name,
				InstancesSetLabelsRequestResource: &computepb.InstancesSetLabelsRequest{LabelFingerprint: c.instance("a").LabelFingerprint, Labels: labels}}))
			disk, err := c.disks.Get(t.Context(), &computepb.GetDiskRequest{Project: c.project, Zone: zone, Disk: name + "-data-1"})
			if err != nil {
				t.Fatal(err)
			}
			c.done(c.disks.SetLabels(t.Context(), &computepb.SetLabelsDiskRequest{Project: c.project, Zone: zone, Resource: disk.GetName(),
				ZoneSetLabelsRequestResource: &computepb.ZoneSetLabelsRequest{LabelFingerprint: disk.LabelFingerprint, Labels: labels}}))
		}, shows: []string{"label disk " + c.name + "-a-data-1", "label machine " + c.name + "-a"}},
	} {
		tc.change()
		_, out := c.tf.Run(t, "plan", "-input=false")
		if tc.unless != "" && strings.Contains(c.output(t, "a", tc.unless+" && echo repaired || true"), "repaired") {
			t.Logf("%s: the agent repaired it", tc.name)
			tc.shows = nil
		}
		for _, want := range tc.shows {
			if !strings.Contains(terraform.Unwrap(out), want) {
				t.Errorf("%s: the plan lacks %q:\n%s", tc.name, want, out)
			}
		}
		c.tf.Apply(t)
		c.tf.AwaitEmptyPlan(t)
	}
	c.tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
}
