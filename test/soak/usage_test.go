// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build long

package soak

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

const rounds = 10

// A resource is something of which the process, with all its nodes, must not use more and more.
type resource struct {
	name    string
	slack   int64 // by which the use may rise
	measure func() int64
	// fills means that it grows until the bounds are reached, and so has no verdict at a reduced scale.
	fills bool
}

var (
	heap = resource{name: "heap KiB", slack: 4 << 10, fills: true, measure: func() int64 {
		runtime.GC()
		runtime.GC() // empties the pools
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc >> 10)
	}}
	goroutines  = resource{name: "goroutines", slack: 10, measure: func() int64 { return int64(runtime.NumGoroutine()) }}
	descriptors = resource{name: "descriptors", slack: 10, measure: func() int64 {
		open, _ := os.ReadDir("/proc/self/fd") // age rejects a use of zero
		return int64(len(open))
	}}
	// A rare event may add its series late.
	series = resource{name: "metric series", slack: 10, measure: func() (n int64) {
		w := httptest.NewRecorder()
		telemetry.Process().Prometheus().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
		for line := range strings.Lines(w.Body.String()) {
			if !strings.HasPrefix(line, "#") {
				n++
			}
		}
		return n
	}}
)

func diskUse(dir string) resource {
	return resource{name: "disk KiB", slack: 8 << 10, fills: true, measure: func() (bytes int64) {
		_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, _ error) error { // files may be deleted meanwhile
			if info != nil {
				bytes += info.Size()
			}
			return nil
		})
		return bytes >> 10
	}}
}

// grows reports whether all of the last three rounds used more than any of the third to the fifth. That tolerates a cache or a
// log that fills and is emptied.
func grows(use []int64, slack int64) bool {
	return slices.Min(use[rounds-3:]) > slices.Max(use[2:5])+slack
}

func TestGrows(t *testing.T) {
	for name, c := range map[string]struct {
		use  []int64
		want bool
	}{
		"a cache fills":         {[]int64{10, 20, 30, 30, 30, 30, 30, 31, 31, 31}, false},
		"a log is compacted":    {[]int64{10, 20, 30, 10, 20, 30, 40, 10, 20, 40}, false},
		"a leak":                {[]int64{10, 11, 12, 13, 14, 15, 16, 17, 18, 19}, true},
		"a leak beside a cache": {[]int64{15, 14, 23, 22, 31, 30, 39, 38, 47, 46}, true},
	} {
		if got := grows(c.use, 1); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// age runs all rounds, and fails the test if the use of a resource grows.
func age(t *testing.T, s scale, round func(), resources ...resource) {
	t.Helper()
	use := make([][]int64, len(resources))
	for number := 1; number <= rounds; number++ {
		round()
		line := fmt.Sprintf("round %2d", number)
		for i, r := range resources {
			use[i] = append(use[i], r.measure())
			line += fmt.Sprintf(", %s %d", r.name, use[i][number-1])
		}
		t.Log(line)
		if number%(rounds/2) == 0 {
			saveProfiles(t, number)
		}
	}
	for i, r := range resources {
		switch {
		case slices.Contains(use[i], 0):
			t.Errorf("%s could not be measured: %v", r.name, use[i])
		case r.fills && s < 1:
			t.Logf("%s: no verdict, because the rounds do not reach the bounds", r.name)
		case grows(use[i], r.slack):
			t.Errorf("%s grew: %v: compare the profiles with go tool pprof -diff_base", r.name, use[i])
		}
	}
}

func saveProfiles(t *testing.T, round int) {
	t.Helper()
	dir := t.ArtifactDir()
	for _, kind := range []string{"heap", "goroutine"} {
		file, err := os.Create(filepath.Join(dir, fmt.Sprintf("%s.%s.%d.pprof", t.Name(), kind, round)))
		must(t, err)
		must(t, pprof.Lookup(kind).WriteTo(file, 0))
		must(t, file.Close())
	}
}
