// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientcert

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

func TestRenewalReason(t *testing.T) {
	const cluster, day = "11111111-2222-4333-8444-555555555555", 24 * time.Hour
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	issue := func(caLifetime time.Duration) (string, *x509.Certificate) {
		ca, err := pki.NewCA(cluster, start, caLifetime)
		if err != nil {
			t.Fatal(err)
		}
		cert, err := ca.Sign(ca.Cert.PublicKey, pki.Identity{Cluster: cluster, Role: pki.Client, Name: "app"}, nil, start, 30*day)
		if err != nil {
			t.Fatal(err)
		}
		return string(pki.EncodeCerts(cert)), ca.Cert
	}
	cert, ca := issue(pki.CALifetime)
	capped, expiringCA := issue(5 * day)
	_, renewBefore := (&model{Common: Common{TTL: types.StringValue("720h")}}).lifetimes()
	for name, tc := range map[string]struct {
		cert string
		ca   *x509.Certificate
		age  time.Duration
		want string
	}{
		"two thirds":          {cert, ca, 20 * day, ""},
		"the last third":      {cert, ca, 20*day + time.Second, "it expires at 2030-01-31T00:00:00Z"},
		"expired":             {cert, ca, 31 * day, "it expired at 2030-01-31T00:00:00Z"},
		"unreachable":         {cert, nil, day, ""},
		"unreachable and due": {cert, nil, 29 * day, "it expires at 2030-01-31T00:00:00Z"},
		"expires with its CA": {capped, expiringCA, day, ""},
		"rotated":             {capped, ca, day, "the cluster has a new CA"},
		"damaged":             {"", ca, day, "the certificate in the state is invalid"},
	} {
		if got := renewalReason(tc.cert, tc.ca, renewBefore, start.Add(tc.age)); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
