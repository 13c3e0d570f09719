// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// logins applies a configuration, and checks block-project-ssh-keys of each machine and the attributes that a plan warns of.
func (d *deployment) logins(change func(*model.Config), blocked []string, warned ...string) {
	d.t.Helper()
	p, cl := d.platform(change), d.want.Platform(modeltest.ClusterID, "", nil)
	d.ensure(p, cl)
	var values, fields []string
	for _, i := range d.project().Instances {
		values = append(values, i.Metadata[model.MetaBlockKeys])
	}
	for _, n := range p.StandingNotices(d.t.Context(), cl) {
		fields = append(fields, n.Field)
	}
	if diff := cmp.Diff([][]string{blocked, warned}, [][]string{values, fields}); diff != "" {
		d.t.Errorf("values and warnings (-want +got): %s", diff)
	}
}

func TestProjectKeysOfNewCluster(t *testing.T) {
	d := deployIn(t, newLenientCloud, emulator.Config{}, false, []string{"a"})
	d.logins(func(*model.Config) {}, []string{"TRUE"})
	d.logins(func(c *model.Config) { c.BlockProjectKeys = new(false) }, []string{"FALSE"})
	d.logins(func(*model.Config) {}, []string{"TRUE"})
	d.harmless("changing the setting")
}

func TestProjectKeysOfReleasedCluster(t *testing.T) {
	const attribute = "gce.block_project_ssh_keys"
	d := deployIn(t, newLenientCloud, emulator.Config{}, true, []string{"a"})
	d.settled(d.platform(), d.cluster())
	d.harmless("the upgrade")
	// Neither a replaced nor an added machine locks the operators out.
	d.want.Nodes["b"] = spec.Node{Voter: true}
	d.changes = append(d.changes, func(c *model.Config) { c.BootDisk, c.Nodes["b"] = "pd-ssd", machines.Node{Zone: "us-east4-b"} })
	d.logins(func(*model.Config) {}, []string{"", ""}, attribute)
	d.ForgetCalls()
	d.logins(func(c *model.Config) { c.BlockProjectKeys = new(true) }, []string{"TRUE", "TRUE"})
	d.logins(func(*model.Config) {}, []string{"TRUE", "TRUE"})
	d.harmless("changing the setting")
}

func TestProjectOSLogin(t *testing.T) {
	c := newLenientCloud(t, emulator.Config{})
	c.AddProjectMetadata(model.MetaOSLogin, "true")
	if err := c.open().Preflight(t.Context(), modeltest.Cluster("a")); !errors.Is(err, errOSLogin) {
		t.Errorf("a new cluster: %v", err)
	}
	for _, choice := range []func(*model.Config){func(c *model.Config) { c.OSLogin = true }, func(c *model.Config) { c.NoOSLogin = true }} {
		if err := c.open(choice).Preflight(t.Context(), modeltest.Cluster("a")); err != nil {
			t.Error(err)
		}
	}

	d := deployIn(t, newLenientCloud, emulator.Config{}, false, []string{"a"})
	d.AddProjectMetadata(model.MetaOSLogin, "TRUE")
	if err := d.platform().Preflight(t.Context(), d.cluster()); err != nil {
		t.Errorf("an existing cluster: %v", err)
	}
	d.logins(func(*model.Config) {}, []string{"TRUE"}, "gce.os_login")
	d.logins(func(c *model.Config) { c.NoOSLogin = true }, []string{"TRUE"})
}
