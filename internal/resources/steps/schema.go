// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package steps defines the schema of provisioning steps, and plans the hashes of their local files. The corresponding value
// types are in internal/cluster/config/steps.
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
		"then":         text("`all`: whenever this step runs, all later steps also run. A step with `source` always has this effect."),
		"generated_by": text("An attribute of the resource that writes the step's local files, such as its `id`. While it is unknown, the plan does not read them."),
		"file": schema.SingleNestedAttribute{
			Optional: true, MarkdownDescription: "Writes a file, or uploads a file or a directory. Exactly one of `file` and `shell`.",
			Attributes: map[string]schema.Attribute{
				"path":        schema.StringAttribute{Required: true, MarkdownDescription: "Absolute path. Missing parent directories are created. With `source`, a final slash means a directory to upload into."},
				"content":     text("Content of the file. Exactly one of `source`, `content` and `template`."),
				"source":      text("Path of a local file or directory to upload. A directory is created in `path`; with a final slash, only its content is uploaded. Plan and state have only its hash."),
				"template":    text("Content as a Go template, with the variables as `{{.name}}`."),
				"vars":        values("Variables of the template."),
				"secret_vars": values("Secret template variables: maps each variable to a name in `provision_secrets`."),
				"owner":       text("Name or UID of the file's owner. Default: root."),
				"group":       text("Name or GID of the file's group. Default: root's group."),
				"mode":        text("Permissions, octal. Default `0644`, with secrets `0600`. By default, an uploaded file stays executable or private."),
			},
		},
		"shell": schema.SingleNestedAttribute{
			Optional: true, MarkdownDescription: "Runs commands or local scripts. Exactly one of `file` and `shell`.",
			Attributes: map[string]schema.Attribute{
				"inline":           schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: "List of commands. Exactly one of `inline`, `script` and `scripts`."},
				"script":           text("The text of a whole script."),
				"scripts":          schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: "Paths of local scripts, which are uploaded and run in order. Plan and state have only their hash."},
				"interpreter":      schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: "Absolute path and arguments of the program that runs them. Default: `[\"/bin/sh\", \"-eu\"]`; for `scripts`, their `#!` line or `/bin/sh`."},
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
