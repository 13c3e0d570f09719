// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"fmt"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64default"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

const (
	backendText = "Backend of the raft log: `wal` (raft-wal) or `boltdb` (raft-boltdb). A change converts existing logs, one node at a " +
		"time, while the others serve."
	cacheText   = "Read every log entry from disk instead of caching the most recent ones. Use it to test disks."
	segmentText = "Size in MiB of a segment of the write-ahead log, 1 to 1024. A change applies to new segments."
	freelist    = "Do not sync BoltDB's freelist on every commit. Writes are faster and startup is slower."
	verifyText  = "The leader writes checksums of log ranges, and every server verifies its own copy. Reports are in the engines' logs and in `/_status/stores`. Enable it on all nodes, as a leader without it writes no checksums."
	intervalTxt = "Interval between checksums, as a Go duration such as `60s` or `5m`."
)

// logStoreAttribute returns the schema of the cluster's "raft_logstore". Omitted attributes have defaults.
func logStoreAttribute() schema.Attribute {
	return object("Storage of the raft log, with Consul's names. A change restarts the engines one at a time, followers first.", map[string]schema.Attribute{
		"backend": schema.StringAttribute{
			Optional: true, Computed: true, Default: stringdefault.StaticString("wal"),
			MarkdownDescription: backendText + " Default `wal`.",
		},
		"disable_log_cache": boolAttribute(false, cacheText),
		"verification": object("Verification of the log against silent corruption.", map[string]schema.Attribute{
			"enabled": boolAttribute(false, verifyText),
			"interval": schema.StringAttribute{
				Optional: true, Computed: true, Default: stringdefault.StaticString(options.DefaultInterval),
				MarkdownDescription: intervalTxt + " Default `60s`.",
			},
		}),
		"boltdb": object("Options of the backend `boltdb`.", map[string]schema.Attribute{
			"no_freelist_sync": boolAttribute(false, freelist),
		}),
		"wal": object("Options of the backend `wal`.", map[string]schema.Attribute{
			"segment_size_mb": schema.Int64Attribute{
				Optional: true, Computed: true, Default: int64default.StaticInt64(64),
				MarkdownDescription: segmentText + " Default `64`.",
			},
		}),
	})
}

// logStoreOverride returns the schema of a node's "raft_logstore". Omitted attributes are inherited from the cluster.
func logStoreOverride() schema.Attribute {
	return schema.SingleNestedAttribute{
		Optional:            true,
		MarkdownDescription: "Overrides the cluster's `raft_logstore` on this node, for a canary. Omitted attributes are inherited.",
		Attributes: map[string]schema.Attribute{
			"backend":           schema.StringAttribute{Optional: true, MarkdownDescription: backendText},
			"disable_log_cache": schema.BoolAttribute{Optional: true, MarkdownDescription: cacheText},
			"verification": schema.SingleNestedAttribute{Optional: true, MarkdownDescription: "Verification of the log against silent corruption.",
				Attributes: map[string]schema.Attribute{
					"enabled":  schema.BoolAttribute{Optional: true, MarkdownDescription: verifyText},
					"interval": schema.StringAttribute{Optional: true, MarkdownDescription: intervalTxt},
				}},
			"boltdb": schema.SingleNestedAttribute{Optional: true, MarkdownDescription: "Options of the backend `boltdb`.",
				Attributes: map[string]schema.Attribute{
					"no_freelist_sync": schema.BoolAttribute{Optional: true, MarkdownDescription: freelist},
				}},
			"wal": schema.SingleNestedAttribute{Optional: true, MarkdownDescription: "Options of the backend `wal`.",
				Attributes: map[string]schema.Attribute{
					"segment_size_mb": schema.Int64Attribute{Optional: true, MarkdownDescription: segmentText},
				}},
		},
	}
}

// effectiveLogStore returns the schema of a node's observed "raft_logstore".
func effectiveLogStore() schema.Attribute {
	text := func(s string) schema.StringAttribute {
		return schema.StringAttribute{Computed: true, MarkdownDescription: s}
	}
	flag := func(s string) schema.BoolAttribute {
		return schema.BoolAttribute{Computed: true, MarkdownDescription: s}
	}
	group := func(s string, a map[string]schema.Attribute) schema.SingleNestedAttribute {
		return schema.SingleNestedAttribute{Computed: true, MarkdownDescription: s, Attributes: a}
	}
	attributes := map[string]schema.Attribute{
		"backend":            text("Backend of the log on the node's disk: `wal` or `boltdb`."),
		"configured_backend": text("Configured backend of the node. An existing log keeps its backend until an apply converts it."),
	}
	maps.Copy(attributes, map[string]schema.Attribute{
		"disable_log_cache": flag(cacheText),
		"verification":      group("Verification of the log.", map[string]schema.Attribute{"enabled": flag(verifyText), "interval": text(intervalTxt)}),
		"boltdb":            group("Options of the backend `boltdb`.", map[string]schema.Attribute{"no_freelist_sync": flag(freelist)}),
		"wal": group("Options of the backend `wal`.", map[string]schema.Attribute{
			"segment_size_mb": schema.Int64Attribute{Computed: true, MarkdownDescription: segmentText}}),
	})
	return group("Storage of the node's raft log.", attributes)
}

// bufferingAttribute returns the schema of "log.buffering". If it is omitted, the nodes write only engine.log.
func bufferingAttribute() schema.Attribute {
	text := func(value, says string) schema.StringAttribute {
		return schema.StringAttribute{Optional: true, Computed: true, Default: stringdefault.StaticString(value),
			MarkdownDescription: fmt.Sprintf("%s Default `%s`.", says, value)}
	}
	d := agentapi.DefaultBuffering
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "Write logs to buffered files, with CockroachDB's options. The files are in `logs/` in the node's directory and are " +
			"rotated by size; `engine.log` keeps warnings and errors. By default, everything goes to `engine.log`. Logging never " +
			"blocks on a disk, and a change needs no restart. If a write stalls, the engine keeps serving, reports it, and drops the " +
			"oldest messages when the buffer is full.",
		Attributes: map[string]schema.Attribute{
			"max_staleness":      text(d.MaxStaleness, "Maximum time that a line stays in the buffer, as a Go duration."),
			"flush_trigger_size": text(d.FlushTriggerSize, "Buffer size that triggers a flush, such as `256KiB` or `1MB`."),
			"max_buffer_size":    text(d.MaxBufferSize, "Maximum buffer size. While the disk stalls, the oldest lines beyond it are dropped and counted."),
		},
	}
}
