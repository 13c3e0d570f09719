// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backup

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"
)

// Scheduled backups of several clusters may share a destination, so an archive's name identifies its cluster and its
// start time:
//
//	orders-6f2d1c9e-91b04c7a-r5e8d2f10-20261222T134830Z.snap
//	cluster  its ID  bootstrap recovery UTC
//
// The bootstrap is omitted if a version without lineages created the cluster, and the recovery if the cluster was never
// recovered.
const (
	// Suffix is the file extension of an archive.
	Suffix = ".snap"
	// EncryptedSuffix follows Suffix if the archive is encrypted.
	EncryptedSuffix = ".age"
	timeInName      = "20060102T150405Z"
)

// NamePrefix returns the prefix that distinguishes a cluster's archives from those of other clusters.
func NamePrefix(cluster, clusterID string) string {
	id, _, _ := strings.Cut(clusterID, "-")
	return url.PathEscape(cluster) + "-" + url.PathEscape(id) + "-"
}

// LineagePrefix extends a NamePrefix by the cluster's bootstrap and its latest recovery, either of which may be empty.
// Retention applies within one such prefix, so that a cluster that has lost data keeps the backups from before the loss.
func LineagePrefix(prefix, bootstrap, recovery string) string {
	if bootstrap != "" {
		prefix += fmt.Sprintf("%.4x-", sha256.Sum256([]byte(bootstrap)))
	}
	if recovery != "" {
		prefix += fmt.Sprintf("r%.4x-", sha256.Sum256([]byte(recovery)))
	}
	return prefix
}

var lineageInName = regexp.MustCompile(`^([0-9a-f]{8}-)?(r[0-9a-f]{8}-)?`)

// StartTimeInAnyLineage is like StartTime, but accepts every lineage of a NamePrefix.
func StartTimeInAnyLineage(prefix, name string) (begun time.Time, ok bool) {
	if rest, ok := strings.CutPrefix(name, prefix); ok && prefix != "" {
		prefix += lineageInName.FindString(rest)
	}
	return StartTime(prefix, name)
}

// Name returns the name of an archive that is started at the given time.
func Name(prefix string, begun time.Time) string {
	return prefix + begun.UTC().Format(timeInName) + Suffix
}

// StartTime returns the start time in an archive's name. ok is false if name is not that of an archive with the given
// prefix. An empty prefix matches any cluster.
func StartTime(prefix, name string) (begun time.Time, ok bool) {
	at, ok := strings.CutSuffix(strings.TrimSuffix(name, EncryptedSuffix), Suffix)
	if !ok || !strings.HasPrefix(at, prefix) {
		return time.Time{}, false
	}
	at = at[len(prefix):]
	if prefix == "" {
		at = at[strings.LastIndexByte(at, '-')+1:]
	}
	begun, err := time.Parse(timeInName, at)
	return begun, err == nil
}
