// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
)

// An Operation is an operator's request about one server, which only the leader can execute.
type Operation struct {
	Path string
	Do   func(ctx context.Context, id string) error
}

type operationResult struct {
	Error   string
	Refused bool
}

// Hooks returns the route by which other servers reach the operation.
func (o Operation) Hooks() feature.Hooks {
	return feature.Hooks{Routes: map[string]feature.Route{http.MethodPost + " " + o.Path: func(_ feature.Leader, req *http.Request) (any, error) {
		var result operationResult
		if err := o.Do(req.Context(), req.FormValue("id")); err != nil {
			result = operationResult{err.Error(), errors.Is(err, contract.ErrRefused)}
		}
		return result, nil
	}}}
}

// operationTimeout bounds the wait for a leader that has stopped responding.
const operationTimeout = 15 * time.Second

// Operate executes an operation on the leader. Unlike OnLeader it makes one attempt: a repeated transfer would move
// leadership twice.
func (r *Replica) Operate(ctx context.Context, o Operation, id string) error {
	v := r.LeaderInfo()
	if v.Self || v.Addr == "" {
		return o.Do(ctx, id) // Do refuses unless this server leads
	}
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	var result operationResult
	switch err := r.Ask(ctx, v.Peer(), http.MethodPost, o.Path+"?"+url.Values{"id": {id}}.Encode(), &result); {
	case err != nil:
		return fmt.Errorf("%w: %s did not confirm the request as the leader: check holdfast operator raft list-peers before you retry", contract.ErrRefused, v.ID)
	case result.Refused:
		return fmt.Errorf("%w%s", contract.ErrRefused, strings.TrimPrefix(result.Error, contract.ErrRefused.Error()))
	case result.Error != "":
		return errors.New(result.Error)
	}
	return nil
}

// AwaitSuccessor waits briefly until this server knows a leader other than the one in the given LeaderInfo, so that its next
// response names the new leader. If this server is the new leader, it also waits until it is ready, because it refuses
// operations until then.
func (r *Replica) AwaitSuccessor(ctx context.Context, before *LeaderInfo) {
	poll(ctx, func() bool {
		now := r.LeaderInfo()
		return now.Addr != "" && now.ID != before.ID && (now.Ready || !now.Self)
	})
}
