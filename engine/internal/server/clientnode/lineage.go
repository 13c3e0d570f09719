// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
)

var errAbandonedServer = errors.New("the cluster was recovered without this server")

// lineageTransport is a client node's transport. Once it has seen a recovered cluster, it rejects the responses of the servers that the
// recovery abandoned: they can elect their own leader, and are usually still in retry_join.
type lineageTransport struct {
	*relay.Transport
	log       hclog.Logger
	recovered func() // called when the servers in use may have become abandoned
	mu        struct {
		sync.Mutex
		newest lineage.ID
		warned bool // since newest changed
		// The last header that was decoded, and its ID. All responses of a cluster have the same.
		header string
		id     lineage.ID
	}
}

// RoundTrip implements http.RoundTripper.
func (t *lineageTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.Transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if err := t.admit(req.URL.Host, resp.Header.Get(frontend.LineageHeader)); err != nil {
		_ = resp.Body.Close() // it is discarded
		return nil, err
	}
	resp.Header.Del(frontend.LineageHeader)
	return resp, nil
}

func (t *lineageTransport) admit(server, header string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if header != t.mu.header {
		var id lineage.ID
		if err := json.Unmarshal([]byte(cmp.Or(header, "{}")), &id); err != nil {
			return fmt.Errorf("invalid %s header: %w", frontend.LineageHeader, err)
		}
		t.mu.header, t.mu.id = header, id
	}
	id := t.mu.id
	switch relation := t.mu.newest.Compare(id); {
	case relation == lineage.Older:
		if !t.mu.warned {
			t.mu.warned = true
			t.log.Warn("ignoring a server from before the last recovery; if the recovery was undone, restart this node", "server", server)
		}
		return errAbandonedServer
	case relation != lineage.Same && len(id.Recoveries) > 0:
		t.mu.newest, t.mu.warned = id, false
		t.recovered()
	}
	return nil
}
