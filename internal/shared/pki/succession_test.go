// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestSucceeds(t *testing.T) {
	const cluster = "5f1d3c52-0000-4000-8000-0000000000aa"
	now := time.Now()
	ok := func(ca *CA, err error) *CA {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return ca
	}
	first, unrelated := ok(NewCA(cluster, now, time.Hour)), ok(NewCA(cluster, now, time.Hour))
	second := ok(first.Successor(now, time.Hour))
	third := ok(second.Successor(now, time.Hour))
	copied := *unrelated.Cert
	copied.Extensions = third.Cert.Extensions
	for _, tc := range []struct {
		name          string
		next, earlier *x509.Certificate
		want          bool
	}{
		{"one rotation", second.Cert, first.Cert, true},
		{"two rotations", third.Cert, first.Cert, true},
		{"backwards", first.Cert, second.Cert, false},
		{"itself", third.Cert, third.Cert, false},
		{"an unrelated predecessor", third.Cert, unrelated.Cert, false},
		{"an unrelated successor", unrelated.Cert, first.Cert, false},
		{"the extension of another CA", &copied, first.Cert, false},
	} {
		if got := Succeeds(tc.next, tc.earlier); got != tc.want {
			t.Errorf("%s: got %v", tc.name, got)
		}
	}
}
