// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package steps defines the schema of provisioning steps. The corresponding value types are in
// internal/cluster/config/steps.
package steps

import (
	"maps"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// Attribute returns the schema of "provision" for a single machine.
func Attribute(text string) schema.Attribute { return attribute(text, nil) }

// OnNodes returns the schema of "provision" for a cluster, where a step can be limited to some nodes.
func OnNodes(text string) schema.Attribute {
	names := func(s string) schema.ListAttribute {
		return schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: s}
	}
	return attribute(text, map[string]schema.Attribute{
		"only":   names("Nodes on which the step runs. Default: all."),
		"except": names("Nodes on which the step does not run."),
	})
}

func attribute(of string, more map[string]schema.Attribute) schema.Attribute {
	text := func(s string) schema.StringAttribute {
		return schema.StringAttribute{Optional: true, MarkdownDescription: s}
	}
	values := func(s string) schema.MapAttribute {
		return schema.MapAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: s}
	}
	attributes := map[string]schema.Attribute{
		"name":         schema.StringAttribute{Required: true, MarkdownDescription: "Name of the step: letters, digits, dots, dashes and underscores. A renamed step counts as a new step."},
		"pause_before": text("Time to wait before the step, as a Go duration."),
		"timeout":      text("Timeout of each attempt. Default `5m`."),
		"retries":      schema.Int64Attribute{Optional: true, MarkdownDescription: "Number of retries after a failure. Default `0`."},
		"backoff":      text("Delay before the first retry. It doubles with each retry, up to a minute. Default `1s`."),
		"then":         text("`all`: whenever this step runs, all later steps also run."),
		"file": schema.SingleNestedAttribute{
			Optional: true, MarkdownDescription: "A file with this content. Exactly one of `file` and `shell`.",
			Attributes: map[string]schema.Attribute{
				"path":        schema.StringAttribute{Required: true, MarkdownDescription: "Absolute path. Missing parent directories are created."},
				"content":     text("Content of the file, unless there is a `template`."),
				"template":    text("Content as a Go template, with the variables as `{{.name}}`."),
				"vars":        values("Variables of the template."),
				"secret_vars": values("Secret template variables: maps each variable to a name in `provision_secrets`."),
				"owner":       text("Name or UID of the file's owner. Default: root."),
				"group":       text("Name or GID of the file's group. Default: root's group."),
				"mode":        text("Permissions, octal. Default `0644`, with secrets `0600`."),
			},
		},
		"shell": schema.SingleNestedAttribute{
			Optional: true, MarkdownDescription: "Commands for `/bin/sh -eu`. Exactly one of `file` and `shell`.",
			Attributes: map[string]schema.Attribute{
				"inline":           schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: "List of commands. Exactly one of `inline` and `script`."},
				"script":           text("A whole script."),
				"env":              values("Environment of the commands, in addition to PATH, LANG, HOME, USER, HOLDFAST_NODE and HOLDFAST_STEP."),
				"secret_env":       values("Secret environment variables: maps each variable to a name in `provision_secrets`."),
				"user":             text("User that runs them. Default: root."),
				"dir":              text("Working directory. Default `/`."),
				"valid_exit_codes": schema.ListAttribute{ElementType: types.Int64Type, Optional: true, MarkdownDescription: "Exit codes that mean success. Default: only 0."},
			},
		},
	}
	maps.Copy(attributes, more)
	return schema.ListNestedAttribute{Optional: true, MarkdownDescription: of, NestedObject: schema.NestedAttributeObject{Attributes: attributes}}
}
