// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/credentials"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/locate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// The command line decodes instances itself, and must arrive at the provider's logins.
func TestLocateAgreesWithPlatform(t *testing.T) {
	for _, via := range []machines.Via{machines.ViaIAP, machines.ViaExternal} {
		t.Run(string(via), func(t *testing.T) {
			c := newLenientCloud(t, emulator.Config{Token: "of-the-account"})
			withGcloud(t)
			p := c.open(func(cfg *model.Config) { cfg.SSHVia, cfg.API.AccessToken = via, "of-the-account" })
			c.ensure(p, modeltest.Cluster("a"))
			c.ensure(p, poolOf("web", "b"))
			observed, err := p.Observe(t.Context())
			if b := observed["b"]; err != nil || b.Pool != "web" || len(b.Stores) > 0 { // the stub reports a store after a login
				t.Errorf("the pool's machine is observed as %+v: %v", b, err)
			}

			found, err := locate.Machines(t.Context(), p.cfg.Place)
			if names := slices.Sorted(maps.Keys(found)); err != nil || !slices.Equal(names, []string{"a", "b"}) {
				t.Fatalf("found %q: %v", names, err)
			}
			for name, m := range found {
				want := p.mu.wayConfig[name]
				if m.Err != nil || m.Client != (name == "b") || !sameSSHNode(m.Login, want) {
					t.Errorf("node %s: got %+v, want %+v", name, m, want)
				}
				if limited := want.Route.Tunnels == p.tunnels; limited != (via == machines.ViaIAP) {
					t.Errorf("node %s: the limit of tunnels applies: %t", name, limited)
				}
			}

			place := p.cfg.Place
			place.API.AccessToken = "expired"
			if _, err := locate.Machines(t.Context(), place); !errors.As(err, new(*credentials.StatusError)) {
				t.Errorf("with another token: %v", err)
			}
		})
	}
}
