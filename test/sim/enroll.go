// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/enroll"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

// enrolledTTL is so short that the fleet renews its certificates at every check, and so during the faults.
const enrolledTTL = 2 * time.Minute

// issueExternalCertificates gives every machine a certificate of an external CA, whose key no server has.
func (w *world) issueExternalCertificates(t *testing.T) error {
	ca := testca.New(t, "root")
	for i, s := range w.all {
		role := "server.dc1.consul"
		if i >= maxServers {
			role = "client.dc1.consul"
		}
		dir := pki.Dir(filepath.Join(w.dir, "certs-"+s.name))
		ca.Issue(role, s.name+"."+role).Write(string(dir))
		certs, err := pki.Open(dir.Node(), pki.Identity{Role: pki.Node, Name: s.name}, pki.Options{})
		if err != nil {
			return err
		}
		s.security, w.fleet.caFile = certs, dir.CA()
		if i < maxServers {
			s.issuer = &enroll.Issuer{Certs: certs, ExternalKey: dir.CAKey(), KeyOptional: true, Open: true, TTL: enrolledTTL}
		}
	}
	return nil
}

// enroll obtains the certificate of a node of the fleet, and renews it until ctx is done. It returns the ID of the node's key.
func (w *world) enroll(ctx context.Context, n *fleetNode, servers []string) (keyID string, _ error) {
	starting, cancel := context.WithTimeout(ctx, w.progressTime())
	defer cancel()
	keeper, err := enroll.Start(starting, enroll.Options{
		Node: n.name, Address: w.net.IP(n.name), CAFile: w.fleet.caFile, Dir: pki.Dir(filepath.Join(w.dir, "certs-"+n.name)),
		Token:   func() (string, error) { return managementToken, nil },
		Servers: func(context.Context) []string { return servers },
		Dial:    n.Port.Dial, Logger: hclog.NewNullLogger(),
	})
	if err != nil {
		return "", err
	}
	n.security = keeper
	w.fleet.renewing.Go(func() { keeper.Run(ctx) })
	return keeper.KeyID(), nil
}
