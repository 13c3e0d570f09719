// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

// makeUnreadable replaces files with links to themselves, which fail every read, even that of root.
func makeUnreadable(t *testing.T, paths ...string) {
	t.Helper()
	for _, path := range paths {
		if err := errors.Join(os.RemoveAll(path), os.Symlink(path, path)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestUnreadableCertificateIsReplacedForTheSameKey(t *testing.T) {
	withServer(t, func(t *testing.T, s *server, ca *pki.CA) {
		o := s.image(ca)
		before := must(Start(t.Context(), o))
		makeUnreadable(t, authoritiesFile(o.Dir), o.Dir.Node().Cert)
		after := must(Start(t.Context(), o))
		if after.KeyID() != before.KeyID() {
			t.Error("the node has replaced its key")
		}
		if n := s.tokens.Load(); n != 2 {
			t.Errorf("%d requests, want 2", n)
		}
	})
}

func TestUnreadableKeyOrCAPreventsTheStart(t *testing.T) {
	withServer(t, func(t *testing.T, s *server, ca *pki.CA) {
		for _, file := range []func(pki.Dir) string{pki.Dir.CA, func(d pki.Dir) string { return d.Node().Key }} {
			o := s.image(ca)
			must(Start(t.Context(), o))
			path := file(o.Dir)
			makeUnreadable(t, path, o.Dir.Node().Cert)
			_, err := Start(t.Context(), o)
			if !errors.Is(err, syscall.ELOOP) || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "if that persists") {
				t.Errorf("%s: %v, want the file and a remedy", path, err)
			}
		}
	})
}
