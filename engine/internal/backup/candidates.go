// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Errors of Candidates, wrapped.
var (
	// ErrNoArchive means that no name is that of a scheduled backup.
	ErrNoArchive = errors.New("no backup was found")
	// ErrSeveralClusters means that the backups are of more than one cluster or bootstrap.
	ErrSeveralClusters = errors.New("the backups belong to several clusters")
)

// ClockSkew is how far the clocks of servers may differ. An archive that is dated further ahead had a wrong clock.
const ClockSkew = 10 * time.Minute

// recoveryInName matches the part of a name that changes with a recovery.
var recoveryInName = regexp.MustCompile(`r[0-9a-f]{8}-$`)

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
