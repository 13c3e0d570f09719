// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"testing"
	"time"
)

// Boot returns the ID by which a page identifies the process.
func (c *Console) Boot() string { return c.boot }

// StartFixture starts a console for the named fixture, with hours of history.
func StartFixture(t *testing.T, name string) *Console {
	t.Helper()
	for _, f := range fixtures() {
		if f.name == name {
			f.shift(time.Now())
			c := Start(Config{Source: f})
			c.Close() // freeze the history
			backfill(c, f)
			return c
		}
	}
	t.Fatalf("no fixture %q", name)
	return nil
}
