// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata/consuldatatest"
)

// indexedConsul is an agent whose cluster has only an index.
type indexedConsul struct {
	index, restores atomic.Uint64
	// isClient hides the index in /v1/agent/self, deaf ignores restores, and cut truncates the saved snapshot.
	isClient, deaf, cut bool
}

func (c *indexedConsul) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Method == http.MethodDelete:
		c.index.Add(1)
	case r.Method == http.MethodPut:
		file, _ := io.ReadAll(r.Body)
		saved, err := consuldata.ReadSnapshot(bytes.NewReader(file), nil)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		} else if c.restores.Add(1); !c.deaf {
			c.index.Store(saved.Index + 1)
		}
	case r.URL.Path == snapshotPath:
		w.Header().Set("X-Consul-Index", strconv.FormatUint(c.index.Load(), 10))
		file := consuldatatest.Archive(fmt.Appendf(nil, `{"Index":%d}`, c.index.Load()), []byte{0x80})
		if c.cut {
			file = file[:len(file)-1]
		}
		_, _ = w.Write(file)
	case c.isClient:
		_, _ = io.WriteString(w, "{}")
	default:
		_, _ = fmt.Fprintf(w, `{"Stats": {"raft": {"applied_index": "%d"}}}`, c.index.Load())
	}
}

func TestRaiseIndex(t *testing.T) {
	const start = 50
	for name, tc := range map[string]struct {
		agent          *indexedConsul
		lead, above    uint64
		fenced         bool
		want, restores uint64
		warns, fails   bool
		transient      bool
	}{
		"already above":             {agent: &indexedConsul{}, above: start - 1, want: start},
		"barely above, fenced":      {agent: &indexedConsul{}, above: start - 1, fenced: true, want: start + restoreMargin, restores: 1},
		"far above, fenced":         {agent: &indexedConsul{}, lead: restoreMargin, above: start, fenced: true, want: start + restoreMargin},
		"far above, on a client":    {agent: &indexedConsul{isClient: true}, lead: restoreMargin, above: start, fenced: true, want: start + restoreMargin},
		"equal":                     {agent: &indexedConsul{}, above: start, fenced: true, want: start + restoreMargin + 1, restores: 1},
		"fenced, on a client":       {agent: &indexedConsul{isClient: true}, above: 70, fenced: true, want: 70 + restoreMargin + 1, restores: 1},
		"the restore has no effect": {agent: &indexedConsul{deaf: true}, above: 70, fenced: true, want: start, restores: 1, fails: true},
		"the download is truncated": {agent: &indexedConsul{cut: true}, above: 70, fenced: true, want: start, fails: true, transient: true},
		"writable":                  {agent: &indexedConsul{}, above: 70, want: 70 + writeMargin},
		"writable and far behind":   {agent: &indexedConsul{}, above: start + maxWriteGap + 1, want: start, warns: true},
	} {
		t.Run(name, func(t *testing.T) {
			tc.agent.index.Store(start + tc.lead)
			s := httptest.NewServer(tc.agent)
			defer s.Close()
			c := &consul{client: must(newClient(api.Config{Addresses: []string{s.URL}}))(t)}
			warning, err := c.raiseIndex(t.Context(), tc.above, tc.fenced)
			if (err != nil) != tc.fails || errors.As(err, new(transientError)) != tc.transient || strings.Contains(warning, "Restart every watcher") != tc.warns {
				t.Errorf("got the warning %q and the error %v", warning, err)
			}
			if index, restores := tc.agent.index.Load(), tc.agent.restores.Load(); index != tc.want || restores != tc.restores {
				t.Errorf("the index is %d after %d restores, want %d after %d", index, restores, tc.want, tc.restores)
			}
		})
	}
}
