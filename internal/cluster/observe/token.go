// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package observe

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// tokens caches the local token of each node's engine, which grants the machine's owner full access. Each agent is
// queried once.
type tokens struct {
	p  platform.Platform
	mu sync.Mutex
	of map[string]string // by node
}

// tokenTime limits the request for a token. If it fails, the API request is sent without a token and the engine reports
// the missing permission.
const tokenTime = 5 * time.Second

// add sets the token of the request's target node on r.
func (t *tokens) add(r *http.Request) {
	node := r.URL.Hostname()
	t.mu.Lock()
	defer t.mu.Unlock()
	secret, asked := t.of[node]
	if !asked {
		ctx, cancel := context.WithTimeout(r.Context(), tokenTime)
		defer cancel()
		if answer, err := t.p.Node(node).Agent().EngineToken(ctx); err == nil {
			secret = answer.Token
		}
		if t.of == nil {
			t.of = map[string]string{}
		}
		t.of[node] = secret
	}
	if secret != "" {
		r.Header.Set("X-Consul-Token", secret)
	}
}
