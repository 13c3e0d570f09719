// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package operator implements the commands that inspect and administer a running cluster: status, membership,
// settings, raft, recovery and fault drills.
package operator

import "github.com/holdfastdb/terraform-provider-holdfast/hostagent/cli/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"drill":                         {Synopsis: "Make a fault on purpose", Help: drillHelp},
		"drill stall":                   drillStallCommand,
		"event":                         eventCommand,
		"force-leave":                   forceLeaveCommand,
		"info":                          infoCommand,
		"join":                          joinNodeCommand,
		"keygen":                        keygenCommand,
		"leave":                         leaveCommand,
		"members":                       membersCommand,
		"monitor":                       monitorCommand,
		"node":                          {Synopsis: "Look at nodes", Help: "Look at the nodes of a cluster."},
		"node status":                   nodeStatusCommand,
		"operator":                      {Synopsis: "Tools for operators", Help: "Tools for operators of a cluster."},
		"operator autopilot":            {Synopsis: "See how a cluster cares for its servers", Help: autopilotHelp},
		"operator autopilot get-config": autopilotConfigCommand,
		"operator autopilot state":      autopilotStateCommand,
		"operator convert-log":          convertLogCommand,
		"operator level":                levelCommand,
		"operator raft":                 {Synopsis: "Look at raft, and change who leads", Help: "Look at the raft group of a partition, and change it."},
		"operator raft list-peers":      listPeersCommand,
		"operator raft remove-peer":     removePeerCommand,
		"operator raft transfer-leader": transferLeaderCommand,
		"operator recover":              operatorRecoverCommand,
		"operator reset-server":         operatorResetCommand,
		"reload":                        reloadCommand,
		"settings":                      {Synopsis: "Read and change cluster settings", Help: settingsHelp},
		"settings get":                  settingsGetCommand,
		"settings set":                  settingsSetCommand,
		"status":                        statusCommand,
	}
}
