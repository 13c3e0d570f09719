// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package protocol

import (
	"context"
	"slices"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
)

// ReadOnlyProvider is a provider whose configuration can forbid changes. The server then refuses every apply, import and action
// before it reaches a resource.
type ReadOnlyProvider interface {
	// ReadOnly is called after the provider has been configured.
	ReadOnly() bool
}

// ReadOnly reports whether the provider is read-only.
func (s *server) ReadOnly() bool {
	p, ok := s.provider.(ReadOnlyProvider)
	return ok && p.ReadOnly()
}

// refusal returns the error for an action of a read-only provider, or nil if the provider is not read-only.
func (s *server) refusal(action string) []*tfprotov6.Diagnostic {
	if !s.ReadOnly() {
		return nil
	}
	return []*tfprotov6.Diagnostic{{Severity: tfprotov6.DiagnosticSeverityError, Summary: "The provider is read-only",
		Detail: "With read_only or HOLDFAST_READ_ONLY, it cannot " + action + ".\n\nUnset both, and use an operator's credentials. This step changed nothing."}}
}

func (s *server) ImportResourceState(ctx context.Context, req *tfprotov6.ImportResourceStateRequest) (*tfprotov6.ImportResourceStateResponse, error) {
	if refused := s.refusal("import a resource"); refused != nil { // the state would lack what observers cannot read
		return &tfprotov6.ImportResourceStateResponse{Diagnostics: refused}, nil
	}
	return s.ProviderServer.ImportResourceState(ctx, req)
}

func (s *server) InvokeAction(ctx context.Context, req *tfprotov6.InvokeActionRequest) (*tfprotov6.InvokeActionServerStream, error) {
	if refused := s.refusal("invoke an action"); refused != nil {
		result := []tfprotov6.InvokeActionEvent{{Type: tfprotov6.CompletedInvokeActionEventType{Diagnostics: refused}}}
		return &tfprotov6.InvokeActionServerStream{Events: slices.Values(result)}, nil
	}
	return s.ActionServer.InvokeAction(ctx, req)
}
