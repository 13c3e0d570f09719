// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package record

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestRead(t *testing.T) {
	for name, tc := range map[string]struct {
		content string // empty for a missing file
		found   bool
		err     error
	}{
		"missing":    {},
		"current":    {content: `{"version":2,"unknown":true}`, found: true},
		"older":      {content: `{"version":1}`, err: ErrVersion},
		"newer":      {content: `{"version":3}`, err: ErrVersion},
		"no version": {content: `{}`, err: ErrVersion},
		"truncated":  {content: `{"version":2`, err: ErrMalformed},
	} {
		path := filepath.Join(t.TempDir(), "record.json")
		if tc.content != "" {
			if err := os.WriteFile(path, []byte(tc.content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var v struct{ Version int }
		if found, err := Read(path, &v, &v.Version, 2); found != tc.found || !errors.Is(err, tc.err) {
			t.Errorf("%s: Read = %t, %v, want %t, %v", name, found, err, tc.found, tc.err)
		}
	}
}
