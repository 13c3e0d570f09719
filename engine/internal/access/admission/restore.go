// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// CheckedLoad starts the name of a load that its sender checks with CheckRestore. The leader does not check it again, so a
// dry run on the sender has the same result.
const CheckedLoad = "checked-"

// A Restore describes a snapshot that is to replace a cluster's data.
type Restore struct {
	// Bytes is the memory that its data needs.
	Bytes int64
	// Own is true if this cluster saved it.
	Own bool
	// SourceQuota is the quota of the server that saved it, or 0 if that is unknown or unlimited.
	SourceQuota int64
}

// CheckRestore returns an error that wraps ErrQuota if a server with this usage and memory must refuse a restore.
//
// Data can exceed the quota, because concurrent writes are admitted together and some writes are exempt. A snapshot above the
// quota is therefore accepted if this cluster held it, or one with about the same quota. The snapshot itself claims that, and
// the servers may have had more memory then. It must therefore also leave the server enough memory to run, both next to the
// data that it replaces and afterwards.
func CheckRestore(r Restore, usage api.DataUsage, memory int64) error {
	quota := usage.QuotaBytes
	about := quota + quota/16 // default quotas differ slightly between machines of one type
	switch {
	case quota == 0 || r.Bytes <= quota:
		return nil
	case r.Bytes > about && !r.Own && (r.SourceQuota == 0 || r.SourceQuota > about):
		return fmt.Errorf("%w: the snapshot needs more than the quota of %s. Give the servers more memory, or raise limits.data_quota", ErrQuota, mebibytes(quota))
	case r.Bytes > max(about, memory/2):
		return fmt.Errorf("%w: the snapshot needs more than the quota of %s, and more than half of the %s of memory. Give the servers more memory, or raise limits.data_quota",
			ErrQuota, mebibytes(quota), mebibytes(memory))
	case usage.Bytes+r.Bytes > memory-min(baseMemory/2, memory/4): // with the default quota, both may exceed it by baseMemory/4
		return fmt.Errorf("%w: the snapshot needs more than the quota of %s, and does not fit in %s of memory next to the current %s of data. Delete data first, or give the servers more memory",
			ErrQuota, mebibytes(quota), mebibytes(memory), mebibytes(usage.Bytes))
	}
	return nil
}
