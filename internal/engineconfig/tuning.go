// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"fmt"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// Times holds Consul's timing options. Zero values select the engine's defaults.
type Times struct {
	// Raft multiplies the timeouts of heartbeats, elections and the leader's lease.
	Raft int `json:",omitempty"`
	// Hold is how long a request waits for a leader.
	Hold time.Duration `json:",omitempty"`
	// SessionTTLMin is the minimum TTL of a session. Wait and MaxWait are the default and maximum wait of a blocking
	// query.
	SessionTTLMin, Wait, MaxWait time.Duration `json:",omitempty"`
	// Stabilization is how long a new server must be healthy before it votes.
	Stabilization time.Duration `json:",omitempty"`
	// KeepDeadServers disables the demotion of unresponsive servers.
	KeepDeadServers bool `json:",omitempty"`
	// MinVoters is how many voters that demotion leaves, if it is above three.
	MinVoters int `json:"-"`
}

// maxMultiplier is Consul's limit for raft_multiplier.
const maxMultiplier = 10

func (f *File) times(c *Config) error {
	clean := f.Autopilot.CleanupDeadServers
	t := Times{Raft: f.Performance.RaftMultiplier, KeepDeadServers: clean != nil && !*clean, MinVoters: f.Autopilot.MinQuorum}
	if t.Raft < 0 || t.Raft > maxMultiplier {
		return refuse("performance.raft_multiplier", strconv.Itoa(t.Raft), fmt.Sprintf("not between 1 and %d", maxMultiplier), "Omit it for the default of 1, which suits servers with low latency between them.")
	}
	for _, d := range []struct {
		key, value string
		to         *time.Duration
	}{
		{"performance.rpc_hold_timeout", f.Performance.RPCHoldTimeout, &t.Hold}, {"session_ttl_min", f.SessionTTLMin, &t.SessionTTLMin},
		{"default_query_time", f.DefaultQueryTime, &t.Wait}, {"max_query_time", f.MaxQueryTime, &t.MaxWait},
		{"autopilot.server_stabilization_time", f.Autopilot.ServerStabilizationTime, &t.Stabilization},
	} {
		if d.value == "" {
			continue
		}
		v, err := time.ParseDuration(d.value)
		if err == nil && v == 0 && d.to == &t.Stabilization {
			v = time.Nanosecond // Consul allows 0s, which would select the default here
		}
		if err != nil {
			return refuse(d.key, d.value, "not a positive duration", "Use a number and a unit, such as 10s, or omit it.")
		}
		*d.to = v
	}
	c.Times = t
	return nil
}

// warnAboutDeadServers warns that an explicit cleanup_dead_servers = true demotes servers instead of removing them at once.
func (f *File) warnAboutDeadServers(c *Config) {
	if clean := f.Autopilot.CleanupDeadServers; clean != nil && *clean {
		c.Warnings = append(c.Warnings, "autopilot.cleanup_dead_servers: a server that stays unresponsive is demoted to a non-voter until it returns, and is removed only if the servers use discovery")
	}
}

// Snapshots are Consul's raft_snapshot_threshold, raft_snapshot_interval and
// raft_trailing_logs. Zero is the engine's default.
type Snapshots struct {
	Threshold uint64        `json:",omitempty"` // entries
	Interval  time.Duration `json:",omitempty"`
	Trailing  uint64        `json:",omitempty"` // entries
}

// snapshots sets the options, which omitTooSmall has left without negative values.
func (f *File) snapshots(c *Config) error {
	s := Snapshots{Threshold: uint64(f.RaftSnapshotThreshold), Trailing: uint64(f.RaftTrailingLogs)}
	if f.RaftSnapshotInterval != "" {
		d, err := time.ParseDuration(f.RaftSnapshotInterval)
		if err != nil {
			return refuse("raft_snapshot_interval", f.RaftSnapshotInterval, "not a duration", "Specify a duration, such as 30s, or omit it.")
		}
		s.Interval = d
	}
	c.Snapshots = s
	return nil
}

// largestValue is kv.LargestValueBytes.
const largestValue = 1 << 20

// limits validates the limits block and stores it in the spec.
func (f *File) limits(c *Config) error {
	o := options.Options{Limits: f.Limits}
	rates := &o.Limits.RequestLimits
	for _, n := range []*int{&o.Limits.HTTPMaxConnsPerClient, &rates.ReadRate, &rates.WriteRate} {
		*n = max(*n, 0) // in Consul, -1 means unlimited
	}
	if c.Client != nil {
		c.Client.RequestLimits = *rates
		rates = &c.Client.RequestLimits
		o = o.ForClient()
	}
	for _, size := range []struct {
		key   string
		bytes *int
	}{{"limits.kv_max_value_size", &o.Limits.KVMaxValueSize}, {"limits.txn_max_req_len", &o.Limits.TxnMaxReqLen}} {
		if *size.bytes > largestValue {
			why := fmt.Sprintf("the highest possible limit, %d bytes, applies instead", largestValue)
			c.Warnings = append(c.Warnings, size.key+" is too large: "+why)
			c.ignore(why, size.key)
			*size.bytes = largestValue
		}
	}
	if problems := o.Problems(); len(problems) > 0 {
		return f.withConfigKeys(problems[0])
	}
	if rates.Mode == "" && *rates != (options.RequestLimits{}) {
		c.Warnings = append(c.Warnings, `limits.request_limits has no effect without mode = "enforcing" or "permissive"`)
	}
	if rates.Mode != options.EnforcingMode && rates.Mode != options.PermissiveMode {
		for _, rate := range []string{"read_rate", "write_rate", "client_read_rate", "client_write_rate"} {
			c.ignore(`its mode is neither "enforcing" nor "permissive"`, "limits.request_limits."+rate)
		}
	}
	c.Limits = o.Limits
	return nil
}

// EffectiveLimits returns Limits with the request rates of a client node, which are not part of its spec or its Hash.
func (c *Config) EffectiveLimits() options.Limits {
	l := c.Limits
	if c.Client != nil {
		l.RequestLimits = c.Client.RequestLimits
		l.RequestLimits.ClientReadRate = max(l.RequestLimits.ClientReadRate, 0)
		l.RequestLimits.ClientWriteRate = max(l.RequestLimits.ClientWriteRate, 0)
	}
	return l
}
