// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package released

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// startWriter writes keys below a prefix through the Go client, and deletes every other one. No request may fail. The
// returned function stops the writer, and checks that exactly the keys that it kept exist.
func startWriter(t *testing.T, prefix string, nodes ...*process) (finish func()) {
	t.Helper()
	config := api.Config{HTTPClient: nodes[0].http, Header: http.Header{"X-Consul-Token": {managementToken}}}
	for _, p := range nodes {
		config.Addresses = append(config.Addresses, p.url)
	}
	client, err := api.New(config)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{}) // closed by stop
	var running sync.WaitGroup
	stop := sync.OnceFunc(func() {
		close(done)
		running.Wait()
	})
	t.Cleanup(client.Close)
	t.Cleanup(stop)

	var kept []string // read after stop
	running.Go(func() {
		for i := 0; ; i++ {
			key := fmt.Sprintf("%s%06d", prefix, i)
			err := client.Put(t.Context(), key, []byte(key), api.Write{})
			if err == nil && i%2 == 0 {
				kept = append(kept, key)
			} else if err == nil {
				err = client.Delete(t.Context(), key, api.Write{})
			}
			if err != nil {
				if t.Context().Err() == nil { // otherwise the test has already failed
					t.Errorf("writing %s: %v", key, err)
				}
				return
			}
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	})
	return func() {
		t.Helper()
		stop()
		got, _, err := client.Keys(t.Context(), prefix, "", api.Read{Consistency: api.Consistent})
		if diff := cmp.Diff(kept, got); err != nil || diff != "" {
			t.Errorf("the keys below %s differ from those that were kept (%v):\n%s", prefix, err, diff)
		}
		t.Logf("%d keys below %s were written and kept", len(kept), prefix)
	}
}
