// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A Build identifies a holdfast binary. Either field is empty if it is unknown.
type Build struct{ Sum, Version string }

// Installed has the build of each server. Client nodes are omitted, because they must not decide what runs on the servers.
type Installed map[string]Build

// Installed returns the builds that the servers of d last reported.
func (b Baseline) Installed(d spec.Cluster) Installed {
	all := Installed{}
	for _, name := range d.Servers() {
		all[name] = Build{Sum: b.Nodes[name].Binary, Version: b.Nodes[name].Version}
	}
	return all
}

// Common returns the build of a majority of the servers whose build is known, or the zero Build.
func (all Installed) Common() Build {
	known, count, versions := 0, map[string]int{}, map[string]string{}
	for _, b := range all {
		if b.Sum != "" {
			known++
			count[b.Sum]++
			versions[b.Sum] = max(versions[b.Sum], b.Version) // a server without a running agent reports no version
		}
	}
	for sum, n := range count {
		if 2*n > known {
			return Build{Sum: sum, Version: versions[sum]}
		}
	}
	return Build{}
}

// ErrNoPinnedBinary is the cause of the error for a pinned version whose binary is not available.
var ErrNoPinnedBinary = errors.New("no binary of the pinned version is available")

// ChooseBuild returns the build that the nodes shall run. local is the configured binary or else the default one, and
// installed is the servers' common build. A pin prefers the installed build, so that another build of the same version
// restarts nothing.
func ChooseBuild(want spec.Cluster, local, installed Build) (Build, error) {
	pin := want.BinaryVersion
	switch {
	case pin == "":
		return local, nil
	case want.Binary == "" && build.SameVersion(installed.Version, pin):
		return installed, nil
	case build.SameVersion(local.Version, pin):
		return local, nil
	}
	why := "the binary on this machine is " + cmp.Or(local.Version, "missing or not recognized")
	switch {
	case want.Binary != "":
		why = want.Binary + " is " + cmp.Or(local.Version, "not recognized")
	case installed.Version != "":
		why += ", and the servers run " + installed.Version
	default:
		why += ", and no majority of existing servers is known to have that version"
	}
	return Build{}, NoPinnedBinary(pin, why)
}

// NoPinnedBinary returns the error for a pinned version whose binary is not available.
func NoPinnedBinary(pin, why string) *problem.Error {
	return &problem.Error{Field: "binary_version", What: "The pinned version is not available", Err: ErrNoPinnedBinary,
		Why:  fmt.Sprintf("binary_version is %s, but %s", pin, why),
		Next: "Set binary to the path of holdfast " + pin + " for Linux, or change binary_version. Nothing was changed."}
}

// CheckPinned returns an error if want uses anything that the binary of its pinned version lacks.
func CheckPinned(binary build.Support, want spec.Cluster) error {
	lacks := lackedBy(binary, want)
	if len(lacks) == 0 {
		return nil
	}
	return &problem.Error{Field: "binary_version", What: "The pinned version is too old for this configuration", Err: ErrBinaryTooOld,
		Why:  "binary_version is " + want.BinaryVersion + ":\n  " + strings.Join(lacks, "\n  "),
		Next: "Raise binary_version, or remove those attributes. Nothing was changed."}
}
