// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// ConsulCommands returns the commands that only Consul's profile has.
func ConsulCommands() command.Set {
	return command.Set{"operator autopilot set-config": autopilotSetCommand}
}

// enterpriseAutopilot is what Consul prints for the options that only its Enterprise edition has.
const enterpriseAutopilot = `RedundancyZoneTag = ""
DisableUpgradeMigration = false
UpgradeVersionTag = ""
`

var autopilotSetCommand = command.Command{
	Synopsis: "Change the autopilot configuration",
	Usage:    "[options]",
	Help:     "Changes the cluster settings that correspond to the specified flags.",
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		flags.Bool("cleanup-dead-servers", false, "demote servers that stay unresponsive")
		flags.Duration("last-contact-threshold", 0, "longest `duration` without contact to the leader for a healthy server")
		flags.Uint64("max-trailing-logs", 0, "`number` of entries by which a healthy server may lag")
		flags.Duration("server-stabilization-time", 0, "`duration` for which a new server must be healthy before it votes")
		settingOf := map[string]string{
			"cleanup-dead-servers": settings.CleanupDeadServers, "last-contact-threshold": settings.LastContactThreshold,
			"max-trailing-logs": settings.MaxTrailingLogs, "server-stabilization-time": settings.StabilizationTime,
		}
		return t.Action(func(ctx context.Context, c *api.Client) error {
			changes := map[string]*string{}
			flags.Visit(func(f *flag.Flag) {
				if name := settingOf[f.Name]; name != "" {
					changes[name] = new(f.Value.String())
				}
			})
			if len(changes) > 0 {
				if err := c.SetSettings(ctx, changes); err != nil {
					return err
				}
			}
			fmt.Fprintln(env.Stdout, "Configuration updated!")
			return nil
		})
	},
}

// printConsulMembers prints the members whose status contains a match of a regular expression, servers first.
func printConsulMembers(out io.Writer, members []api.Member, status string, detailed bool) error {
	wanted, err := regexp.Compile(status)
	if err != nil {
		return command.Usage("-status=%s: %w", status, err)
	}
	members = slices.DeleteFunc(members, func(m api.Member) bool { return !wanted.MatchString(m.StatusText()) })
	if len(members) == 0 {
		return command.ExitCode(2)
	}
	slices.SortFunc(members, func(a, b api.Member) int {
		return cmp.Or(strings.Compare(kindOf(&b), kindOf(&a)), strings.Compare(a.Name, b.Name))
	})
	w := command.NewTable(out)
	if detailed {
		w.Row("Node", "Address", "Status", "Tags")
	} else {
		w.Row("Node", "Address", "Status", "Type", "Build", "Protocol", "DC", "Partition", "Segment")
	}
	for i := range members {
		m := &members[i]
		if detailed {
			w.Row(m.Name, m.Address(), m.StatusText(), tagsOf(m))
			continue
		}
		segment := "<default>"
		if m.Server() {
			segment = "<all>"
		}
		w.Row(m.Name, m.Address(), m.StatusText(), kindOf(m), build.ConsulVersion, "2", m.Tags["dc"], "default", segment)
	}
	return w.Flush()
}

// selectAddress sets the ID to that of the server with a raft address.
func (s *serverCall) selectAddress(ctx context.Context, address string) error {
	if *s.id != "" {
		return command.Usage("specify either -id or -address")
	}
	groups, err := s.groups(ctx, cmp.Or(s.Partition, "default"))
	if err != nil {
		return err
	}
	servers := slices.DeleteFunc(groups[0].servers, func(r api.RaftServer) bool { return r.Address != address })
	if len(servers) != 1 {
		return command.Refuse(fmt.Sprintf("%d servers have the address %q", len(servers), address), "`consul operator raft list-peers` lists the servers.")
	}
	*s.id = servers[0].ID
	return nil
}
