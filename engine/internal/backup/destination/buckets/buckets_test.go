// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package buckets

import (
	"context"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination/destinationtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination/drivers"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

func open(t *testing.T, b options.Backup) destination.Store {
	t.Helper()
	s, err := drivers.Open(t.Context(), b)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func TestBuckets(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *server{"s3": startS3, "gs": startGS} {
		t.Run(name, func(t *testing.T) {
			srv := start(t)
			s := open(t, srv.backup("backups"))
			awaitServer(t, s)
			t.Run("keeps", func(t *testing.T) { destinationtest.Keeps(t, s) })
			if err := s.Remove(t.Context(), "b.snap"); err != nil {
				t.Fatal(err)
			}
			t.Run("cut", func(t *testing.T) { cutAnywhere(t, srv, s) })
			t.Run("refused", func(t *testing.T) { refused(t, srv) })
		})
	}
}

func awaitServer(t *testing.T, s destination.Store) {
	t.Helper()
	err := wait.Retry(20*time.Millisecond, 20*time.Second, func() error {
		_, err := s.List(t.Context())
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// cutAnywhere interrupts a multipart upload at various offsets and cancels the writer. Afterwards the object must be
// complete or absent.
func cutAnywhere(t *testing.T, srv *server, s destination.Store) {
	file := make([]byte, 20<<20) // three parts
	_, _ = rand.NewChaCha8([32]byte{}).Read(file)
	write := func(limit int) error {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		srv.reset(limit, cancel)
		return s.Write(ctx, "a.snap", destinationtest.Fill(file, nil), destinationtest.Same(file))
	}
	if err := write(-1); err != nil {
		t.Fatal(err)
	}
	all, whole := srv.bytes(), 0
	if all < len(file) {
		t.Fatalf("sent %d bytes, want at least %d", all, len(file))
	}
	const steps = 8
	for i := range steps {
		srv.reset(-1, nil)
		if err := s.Remove(t.Context(), "a.snap"); err != nil {
			t.Fatal(err)
		}
		limit := all * i / (steps - 1)
		if i == steps-1 {
			limit = all - 1
		}
		if err := write(limit); err == nil {
			t.Errorf("Write succeeded although interrupted after %d of %d bytes", limit, all)
		}
		srv.reset(-1, nil)
		files, err := s.List(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if len(files) == 0 {
			continue
		}
		whole++
		if err := s.Read(t.Context(), "a.snap", destinationtest.Same(file)); err != nil {
			t.Errorf("an upload interrupted after %d of %d bytes left %v: %v", limit, all, files, err)
		}
	}
	if whole > 1 {
		t.Errorf("%d of %d uploads completed: the interruption had no effect", whole, steps)
	}
}

// refused checks that errors include the server's message.
func refused(t *testing.T, srv *server) {
	for _, tc := range []struct {
		name, want string
		b          options.Backup
	}{
		{"missing bucket", srv.missing, srv.backup("nowhere")},
		{"unknown credentials", srv.denied, func() options.Backup {
			b := srv.backup("backups")
			b.CredentialsFile = srv.stranger
			return b
		}()},
	} {
		s := open(t, tc.b)
		_, listed := s.List(t.Context())
		written := s.Write(t.Context(), "a.snap", destinationtest.Fill([]byte("a"), nil), func(io.Reader) error { return nil })
		for _, err := range []error{listed, written} {
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s: %v", tc.name, err)
			}
		}
	}
}
