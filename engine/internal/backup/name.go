// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backup

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// Scheduled backups of several clusters may share a destination, so an archive's name identifies its cluster and its
// start time:
//
//	orders-6f2d1c9e-91b04c7a-r5e8d2f10-20261222T134830Z.snap
//	cluster  its ID  bootstrap recovery UTC
//
// The bootstrap is omitted if a version without lineages created the cluster, and the recovery if the cluster was never
// recovered. The time of a requested backup has milliseconds, so its name differs from that of a scheduled one that another
// server starts in the same second. Parsing accepts a fraction that the layout lacks, also in release 0.6.0.
const (
	// Suffix is the file extension of an archive.
	Suffix = ".snap"
	// EncryptedSuffix follows Suffix if the archive is encrypted.
	EncryptedSuffix = ".age"
	timeInName      = "20060102T150405Z"
	timeOfRequest   = "20060102T150405.000Z"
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

var lineageInName = lazyregexp.New(`^([0-9a-f]{8}-)?(r[0-9a-f]{8}-)?`)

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

// RequestedName is Name for a backup that a client has requested.
func RequestedName(prefix string, begun time.Time) string {
	return prefix + begun.UTC().Format(timeOfRequest) + Suffix
}

var requestedInName = lazyregexp.New(`T\d{6}\.\d{3}Z\.snap(\.age)?$`)

// IsRequested reports whether a name comes from RequestedName.
func IsRequested(name string) bool { return requestedInName.MatchString(name) }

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

// Errors of Candidates, wrapped.
var (
	// ErrNoArchive means that none of the names belongs to a scheduled backup.
	ErrNoArchive = errors.New("no backup was found")
	// ErrSeveralClusters means that the backups are of more than one cluster or bootstrap.
	ErrSeveralClusters = errors.New("the backups belong to several clusters")
)

// ClockSkew is how far the clocks of servers may differ. An archive that is dated further ahead had a wrong clock.
const ClockSkew = 10 * time.Minute

// recoveryInName matches the part of a name that changes with a recovery.
var recoveryInName = lazyregexp.New(`r[0-9a-f]{8}-$`)

// Candidates returns the names of scheduled backups in the order in which a restore tries them: newest first, and those
// from the future last. It fails unless all are of one bootstrap of one cluster, because the newest of several may be
// that of a test copy or of an empty cluster.
func Candidates(names []string, now time.Time) ([]string, error) {
	age := map[string]time.Duration{}
	for _, name := range names {
		if at, ok := StartTime("", name); ok {
			age[name] = now.Sub(at)
		}
	}
	future := func(name string) int {
		if age[name] < -ClockSkew {
			return 1
		}
		return 0
	}
	all := slices.SortedFunc(maps.Keys(age), func(a, b string) int {
		return cmp.Or(future(a)-future(b), cmp.Compare(age[a], age[b]), strings.Compare(a, b))
	})
	var clusters, described []string
	for _, name := range all {
		cluster := recoveryInName.ReplaceAllString(name[:strings.LastIndexByte(name, '-')+1], "")
		if !slices.Contains(clusters, cluster) {
			clusters = append(clusters, cluster)
			described = append(described, fmt.Sprintf("%s* (newest: %s)", cluster, now.Add(-age[name]).UTC().Format(time.RFC3339)))
		}
	}
	switch len(clusters) {
	case 0:
		return nil, ErrNoArchive
	case 1:
		return all, nil
	}
	return nil, fmt.Errorf("%w: add one of these to the destination's path: %s", ErrSeveralClusters, strings.Join(described, ", "))
}
