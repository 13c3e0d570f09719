// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"
)

// FixtureNames returns the names of all fixtures.
func FixtureNames() (names []string) {
	for _, f := range fixtures() {
		names = append(names, f.name)
	}
	return names
}

// AtNoon serves the console of a fixture with a constant time and load.
func AtNoon(t *testing.T, name string) http.Handler {
	t.Helper()
	c := Start(Config{Source: find(t, name)})
	c.Close()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/ui/data" {
			c.ServeHTTP(w, r)
			return
		}
		_ = json.NewEncoder(w).Encode(dataResponse{Node: c.describe(noon), Latest: column{201.4, 67, 6.42}, StepMS: 1000, Times: []int64{}, Columns: map[string]column{}})
	})
}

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
