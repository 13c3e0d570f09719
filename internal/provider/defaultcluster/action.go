// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package defaultcluster

import (
	"context"
	"slices"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
)

// actionBlocks returns the actions that can set location. Their schemas stay as they are, because an action returns no values.
func actionBlocks(actions map[string]*tfprotov6.ActionSchema) map[string]*block {
	schemas := map[string]*tfprotov6.Schema{}
	for name, a := range actions {
		schemas[name] = a.Schema
	}
	_, blocks := declare(schemas)
	return blocks
}

func (s *server) InvokeAction(ctx context.Context, req *tfprotov6.InvokeActionRequest) (*tfprotov6.InvokeActionServerStream, error) {
	completed := *req
	refused, err := s.completeForRequest(s.schemas().actions[req.ActionType], &completed.Config)
	if err != nil || refused != nil {
		result := []tfprotov6.InvokeActionEvent{{Type: tfprotov6.CompletedInvokeActionEventType{Diagnostics: refused}}}
		return &tfprotov6.InvokeActionServerStream{Events: slices.Values(result)}, err
	}
	return s.ActionServer.InvokeAction(ctx, &completed)
}
