// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// A Connection is the API of a cluster. All resources of a run share it, so they must not close the client.
type Connection struct {
	*api.Client

	// ClusterID is empty for a cluster that is reached through endpoints.
	ClusterID string
}

// trustTime is how long the outcome of a lookup is reused without a check. Only a provider with another alias, which is another
// process, can change a cluster unnoticed, and no apply of a cluster is as short as this.
const trustTime = time.Second

// connections has what this process knows about the API of each cluster. Finding a cluster lists the resources of a whole project
// on Compute Engine, so it happens once, and not for each key.
type connections struct {
	lookups sync.Map // lookupKey to *lookup
	direct  sync.Map // the joined endpoints to *api.Client
}

// lookupKey identifies a cluster as a resource names it. attribute is the one that errors refer to.
type lookupKey struct{ location, id, attribute string }

// lookup is the last search for one cluster.
type lookup struct {
	turn chan struct{} // holds a value while a caller uses the other fields

	checked time.Time
	err     error
	cluster *Cluster
	client  *api.Client
	// witness is the node that the client tries first.
	witness observe.Node
}

// connect returns the connection to the cluster at l. Concurrent callers share one search.
func (e *Env) connect(ctx context.Context, l spec.Location, id, attribute string) (Connection, error) {
	stored, _ := e.connections.lookups.LoadOrStore(lookupKey{l.String(), id, attribute}, &lookup{turn: make(chan struct{}, 1)})
	last, _ := stored.(*lookup) // the only type in the map
	select {
	case last.turn <- struct{}{}:
	case <-ctx.Done():
		return Connection{}, fmt.Errorf("find the cluster: %w", ctx.Err())
	}
	defer func() { <-last.turn }()
	if time.Since(last.checked) >= trustTime {
		if !last.holds(ctx) {
			last.err = e.search(ctx, last, l, id, attribute)
		}
		if ctx.Err() == nil { // the next caller may have more time
			last.checked = time.Now()
		}
	}
	if last.err != nil {
		return Connection{}, last.err
	}
	return Connection{Client: last.client, ClusterID: last.cluster.ID}, nil
}

// holds reports whether the engine that the last search has found still runs. It asks only that engine's agent.
func (l *lookup) holds(ctx context.Context) bool {
	if l.client == nil {
		return false
	}
	name := l.witness.Name
	now := observe.Agents(ctx, l.cluster.Platform, []string{name})[name]
	was := l.witness.Status.Engine
	return now.EngineRunning() && now.Status.Engine.PID == was.PID && now.Status.Engine.StartedAt.Equal(was.StartedAt)
}

// search finds the cluster, and replaces the client of last.
func (e *Env) search(ctx context.Context, last *lookup, l spec.Location, id, attribute string) error {
	last.close()
	token, err := e.token()
	if err != nil {
		return err
	}
	last.cluster, err = e.reach(ctx, l, id, attribute, serversOf)
	if err != nil {
		return err
	}
	nodes, err := last.cluster.serving(ctx)
	if err != nil {
		return err
	}
	last.witness = nodes[nodes.Serving()[0]]
	last.client, err = nodes.ClientWith(last.cluster.Platform, token)
	return err
}

// close closes the idle tunnels of the client. Requests in flight continue.
func (l *lookup) close() {
	if l.client != nil {
		l.client.Close()
		l.client = nil
	}
}

// ForgetClusters makes the next request for each cluster find it again. A resource calls it after it has changed machines.
func (e *Env) ForgetClusters() {
	e.connections.lookups.Clear()
	e.Default.forget()
}
