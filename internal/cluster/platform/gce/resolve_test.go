// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost/sshdtest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// Spellings that only the API can resolve leave nothing pending, and neither does their resolved form.
func TestResolvedSpellings(t *testing.T) {
	c, one := newLenientCloud(t, emulator.Config{}), modeltest.Cluster("a")
	spelled := func(image, account string) *Platform {
		return c.open(func(cfg *model.Config) { cfg.Image, cfg.ServiceAccount, cfg.ByServiceAccount = image, account, true })
	}
	c.ensure(spelled("debian-cloud/debian-12", "default"), one)
	i := c.project().Instances[0]
	const family = "projects/debian-cloud/global/images/family/debian-12"
	if i.Image != family || !strings.HasSuffix(i.Account, "-compute@developer.gserviceaccount.com") {
		t.Errorf("image %s, service account %s", i.Image, i.Account)
	}
	for _, image := range []string{"debian-12", "family/debian-12", family, "https://www.googleapis.com/compute/v1/" + family} {
		c.settled(spelled(image, "default"), one)
	}
	c.settled(spelled(family, i.Account), one)

	// Releases up to 0.2.0 recorded the configured spelling.
	i.Metadata[model.MetaImage] = "https://www.googleapis.com/compute/v1/" + family
	if err := c.google().ChangeInstance(t.Context(), model.Action{Do: model.SetMetadata, Name: i.Name, Instance: i}); err != nil {
		t.Fatal(err)
	}
	c.settled(spelled(family, "default"), one)
	if _, err := spelled("debian-cloud/debian-99", "default").Pending(t.Context(), one); !errors.Is(err, model.ErrNotFound) {
		t.Errorf("an unknown family: %v", err)
	}
}

// foreignBinaries returns files that no Linux machine runs, by what their error says.
func foreignBinaries(t *testing.T, linux string) map[string]string {
	t.Helper()
	own, err := os.ReadFile(linux)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for says, content := range map[string][]byte{
		"is not a Linux binary": []byte("\xcf\xfa\xed\xfe, as a binary for macOS begins"),
		"is for plan9":          bytes.ReplaceAll(own, []byte("GOOS="+runtime.GOOS), []byte("GOOS=plan9")),
	} {
		all[says] = filepath.Join(t.TempDir(), "holdfast")
		if err := os.WriteFile(all[says], content, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// Machines that could not be set up are refused before they are created, for a new cluster and for a replacement.
func TestRefusedBeforeCreation(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the test binary stands in for a Linux binary")
	}
	c, one := newLenientCloud(t, emulator.Config{}), modeltest.Cluster("a")
	var err error
	if one.Binary, err = os.Executable(); err != nil {
		t.Fatal(err)
	}
	types := map[bool]func(*model.Config){
		false: func(cfg *model.Config) { cfg.MachineType = "c4-standard-4" },
		true: func(cfg *model.Config) {
			cfg.MachineType, cfg.Image = "c4a-standard-4", "projects/debian-cloud/global/images/family/debian-13-arm64"
		},
	}
	own, foreign := types[runtime.GOARCH == "arm64"], types[runtime.GOARCH != "arm64"]
	hyperdisk := func(cfg *model.Config) { cfg.SideDisk = machines.Disk{Type: "hyperdisk-balanced"} }
	otherKey := func(cfg *model.Config) { cfg.PublicKey, cfg.BootSizeGB = sshdtest.NewKey(t).Line(), 20 }
	if err := c.open(hyperdisk, foreign).Preflight(t.Context(), one); !errors.Is(err, sshhost.ErrArchitecture) {
		t.Errorf("another architecture: %v", err)
	}
	for says, binary := range foreignBinaries(t, one.Binary) {
		other := one
		other.Binary = binary
		if err := c.open(hyperdisk, own).Preflight(t.Context(), other); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want %q", err, says)
		}
	}
	if err := c.open(hyperdisk, own, otherKey).Preflight(t.Context(), one); !errors.Is(err, model.ErrOtherKey) {
		t.Errorf("another key: %v", err)
	}
	c.ensure(c.open(hyperdisk, own, func(cfg *model.Config) { cfg.PublicKey += "\n" + sshdtest.NewKey(t).Line() }), one)
	if keys := c.project().Instances[0].Metadata[model.MetaKeys]; strings.Count(keys, "ops:ssh-") != 2 {
		t.Errorf("two public keys: %s", keys)
	}
	if _, err := c.open(hyperdisk, foreign).Pending(t.Context(), one); !errors.Is(err, sshhost.ErrArchitecture) {
		t.Errorf("a change of the architecture: %v", err)
	}
}

// A server whose zone has no instance group causes a warning, also in a plan without changes.
func TestServerOutsideBalancer(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p := c.open(func(cfg *model.Config) {
		cfg.InstanceGroups = []string{"zones/" + cfg.Nodes["a"].Zone + "/instanceGroups/servers"}
	})
	warns := func(all []problem.Error) bool {
		return slices.ContainsFunc(all, func(p problem.Error) bool { return p.Field == "gce.instance_groups" })
	}
	withClient := modeltest.Cluster("a", "b")
	withClient.Nodes[1].Client = true
	if two := modeltest.Cluster("a", "b"); !warns(p.Notices(t.Context(), two, nil)) || !warns(p.StandingNotices(t.Context(), two)) {
		t.Error("no warning for node b")
	}
	if warns(p.Notices(t.Context(), withClient, nil)) || warns(c.open().Notices(t.Context(), modeltest.Cluster(), nil)) {
		t.Error("a warning for a client node, or without any group")
	}
}
