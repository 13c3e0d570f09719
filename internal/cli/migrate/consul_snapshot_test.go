// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"strings"
	"testing"
)

func TestOnlyABrokenSnapshotIsSavedAgain(t *testing.T) {
	t.Parallel()
	var foreign strings.Builder
	zipped := gzip.NewWriter(&foreign)
	archive := tar.NewWriter(zipped)
	if err := errors.Join(archive.WriteHeader(&tar.Header{Name: "other"}), archive.Close(), zipped.Close()); err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		body      string
		transient bool
	}{
		"empty":             {"", true},
		"truncated":         {foreign.String()[:12], true},
		"only an error":     {"failed to stream snapshot: connection reset by peer", true},
		"of another format": {foreign.String(), false},
	} {
		cfg := fakeConsul(t, map[string]reply{snapshotPath: {body: tc.body}})
		err := Fleet{&consul{client: must(newClient(cfg))(t)}}.Freeze(t.Context())
		if err == nil || IsTransient(err) != tc.transient {
			t.Errorf("%s: got %v, which is transient: %t", name, err, IsTransient(err))
		}
	}
}
