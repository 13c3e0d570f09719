// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package defaultcluster

import (
	"context"
	"slices"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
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
	completed, b := *req, s.schemas().actions[req.ActionType]
	if err := b.fillMissing(&completed.Config); err != nil {
		return nil, err
	}
	refused, err := s.completeForRequest(b, &completed.Config)
	if err != nil || refused != nil {
		result := []tfprotov6.InvokeActionEvent{{Type: tfprotov6.CompletedInvokeActionEventType{Diagnostics: refused}}}
		return &tfprotov6.InvokeActionServerStream{Events: slices.Values(result)}, err
	}
	return s.ActionServer.InvokeAction(ctx, &completed)
}

// fillMissing replaces the null configuration of an action that has no config block by one whose attributes are null.
func (b *block) fillMissing(encoded **tfprotov6.DynamicValue) error {
	config, err := b.decode(*encoded)
	if b == nil || config != nil || err != nil {
		return err
	}
	config = object{}
	kind, _ := b.kind.(tftypes.Object) // the type of every schema
	for name, of := range kind.AttributeTypes {
		config[name] = tftypes.NewValue(of, nil)
	}
	*encoded, err = b.encode(config, config.ref())
	return err
}
