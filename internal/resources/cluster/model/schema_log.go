// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// bufferingAttribute returns the schema of "log.buffering". If it is omitted, the nodes write only engine.log.
func bufferingAttribute() schema.Attribute {
	text := func(value, says string, v validate.Text) schema.StringAttribute {
		return schema.StringAttribute{Optional: true, Computed: true, Default: stringdefault.StaticString(value),
			MarkdownDescription: fmt.Sprintf("%s Default `%s`.", says, value), Validators: []validator.String{v}}
	}
	d := agentapi.DefaultBuffering
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "Write logs to buffered files, with CockroachDB's options. The files are in `logs/` in the node's directory and are " +
			"rotated by size; `engine.log` keeps warnings and errors. By default, everything goes to `engine.log`. Logging never " +
			"blocks on a disk, and a change needs no restart. If a write stalls, the engine keeps serving, reports it, and drops the " +
			"oldest messages when the buffer is full.",
		Attributes: map[string]schema.Attribute{
			"max_staleness":      text(d.MaxStaleness, "Maximum time that a line stays in the buffer, as a Go duration.", validate.Duration()),
			"flush_trigger_size": text(d.FlushTriggerSize, "Buffer size that triggers a flush, such as `256KiB` or `1MB`.", size()),
			"max_buffer_size":    text(d.MaxBufferSize, "Maximum buffer size. While the disk stalls, the oldest lines beyond it are dropped and counted.", size()),
		},
		Validators: []validator.Object{bufferSizes{}},
	}
}

func size() validate.Text {
	const rule = "Write a number and a unit: 256KiB, 50MiB, 10MB."
	return validate.Text{Rule: rule, Check: func(value string) *problem.Error {
		n, err := agentapi.ParseSize(value)
		switch {
		case err != nil:
			return &problem.Error{What: "Invalid size", Why: "this is not a size", Next: rule}
		case n == 0:
			return &problem.Error{What: "Invalid size", Why: "it is not positive", Next: rule}
		}
		return nil
	}}
}

// bufferSizes rejects a max_buffer_size below flush_trigger_size, taking defaults into account.
type bufferSizes struct{}

func (bufferSizes) Description(context.Context) string {
	return "max_buffer_size is not below flush_trigger_size"
}
func (v bufferSizes) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (bufferSizes) ValidateObject(_ context.Context, req validator.ObjectRequest, resp *validator.ObjectResponse) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() {
		return
	}
	value := func(name, fallback string) (string, int64) {
		v, ok := req.ConfigValue.Attributes()[name].(types.String)
		switch {
		case !ok || v.IsUnknown():
			return "", -1
		case !v.IsNull():
			fallback = v.ValueString()
		}
		n, err := agentapi.ParseSize(fallback)
		if err != nil {
			return "", -1 // the attribute's own validator reports the error
		}
		return fallback, n
	}
	trigger, t := value("flush_trigger_size", agentapi.DefaultBuffering.FlushTriggerSize)
	buffer, b := value("max_buffer_size", agentapi.DefaultBuffering.MaxBufferSize)
	if t < 0 || b <= 0 || t <= b {
		return
	}
	resp.Diagnostics.AddAttributeError(req.Path, "The buffer is too small",
		fmt.Sprintf("%s.max_buffer_size = %q is below flush_trigger_size = %q: the buffer would be full before it is written.\n\nMake it larger.", req.Path, buffer, trigger))
}
