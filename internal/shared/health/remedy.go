// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// The remedies of the findings for which an alert exists. The runbook in examples/monitoring is
// generated from them. Each consists of complete sentences.
const (
	RemedyUnreachable = "Check that the machine is up and reachable. If its engine has stopped, start it, and read its log."
	RemedyNoLeader    = "Check that a majority of the voters run and reach each other on the server port. Restart missing servers with their disks unchanged. " +
		"If a majority is permanently lost, see `holdfast operator recover`."
	RemedyNotServing = "If this lasts, check the other findings about it and the leader, and then the network link between them."

	RemedyDisk     = "Check " + dataDiskName + "."
	RemedyDiskHung = RemedyDisk + " Do not restart the engine, which cannot start without it. It answers DNS and stale reads, and resumes once the disk responds. " +
		"After storage.max_sync_duration, the setting storage.max_sync_exit decides whether it exits."
	RemedyFailedOver   = RemedyDisk + " The log returns to it automatically once it is healthy. Until then, keep the engine running and the side disk attached."
	RemedyLostWithDisk = "An engine may exit if its disk accepts no write for storage.max_sync_duration. Check that disk and the engine's log."
	RemedyDiskSpace    = "Check whether the store or other files use the space, and enlarge the disk before new data is refused."
	RemedyDiskFilling  = "Delete keys, or stop the clients that add most. Once the disk is full, new data is refused."
	RemedyDiskFull     = "Delete keys or other files, or enlarge the disk. Meanwhile, leadership moves to a server with free space, if there is one."
	RemedyLogCorrupt   = "Check the engine's log, the disk and the memory. Unless the server repairs itself, replace its store while the other voters are healthy."

	RemedySideUnhealthy = "Check that disk. If the data disk hangs too, writes on this node are slow or blocked."
	RemedySideFilling   = RemedyDisk + " Once the side disk is full, this server acknowledges no writes until the data disk responds."
	RemedySideSpace     = "Delete other files from the side disk, or enlarge it. No restart is needed."

	RemedyDataQuota   = "Delete data, or give the servers more memory. Only raise limits.data_quota if they have memory for two copies of the data, which a restore needs."
	RemedyPrefixQuota = "Find the prefix in the usage that holdfast status shows. Delete keys under it, or raise its setting " + settings.PrefixQuota + "<prefix>."

	RemedyTokenEnding = "A token cannot be extended, so give its application a new one, and then delete the old one. " +
		"holdfast status shows the accessor ID to a token with acl read."

	RemedyBackupOverdue = "Check that the destination responds, and read the engine's log."
	RemedyBackupMissing = "Mount the same share at that path on every server, or give all servers the same endpoint. " +
		"Backups on a server's own disk are lost with that server, so copy them to the share."
	RemedyBackupFailing = "Fix the destination or this node's credentials for it. The node retries automatically."
)

// advise returns the remedy that fits a node's deployment. Only a cluster with host agents has an apply.
func (n *Node) advise(withAgent, without string) string {
	if n.HostAgent {
		return withAgent
	}
	return without
}

// dataDiskName stands for the device in a remedy.
const dataDiskName = "the data disk"

// onDisk names the device of a store in a remedy that starts with RemedyDisk.
func onDisk(remedy string, s *api.Store) string {
	return strings.Replace(remedy, dataDiskName, diskName(s), 1)
}

// Next returns a remedy in the form of api.Problem.Next, which has no final period.
func Next(remedy string) string { return strings.TrimSuffix(remedy, ".") }
