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
type Build struct {
	Sum     string `json:"sum"`
	Version string `json:"version"`
}

// Installed is what is known about the binary of an existing cluster.
type Installed struct {
	// Applied is the build that the last successful apply installed, if a state has recorded it.
	Applied Build
	// Servers has what each server reports. Client nodes are omitted, because they must not decide what runs on servers.
	Servers map[string]Build
}

// Trusted returns the applied build if it has the pinned version, so that a file that was replaced since then is drift.
// Otherwise it returns the build of a majority of all servers, or the zero Build.
func (i Installed) Trusted(pin string) Build {
	if build.SameVersion(i.Applied.Version, pin) {
		return i.Applied
	}
	count := map[Build]int{}
	for _, b := range i.Servers {
		count[b]++
		if 2*count[b] > len(i.Servers) {
			return b
		}
	}
	return Build{}
}

// ErrNoPinnedBinary is the cause of the error for a pinned version whose binary is not available.
var ErrNoPinnedBinary = errors.New("no binary of the pinned version is available")

// ChooseBuild returns the build that the nodes shall run. local is the configured binary or else the default one, and
// installed is the cluster's trusted build. A pin prefers the installed build, so that another build of the same version
// restarts nothing.
func ChooseBuild(want spec.Cluster, local, installed Build) (Build, error) {
	pin := want.BinaryVersion
	switch {
	case pin == "":
		return local, nil
	case local.Version == pin && build.Releases(pin, installed.Version) && local.Sum != installed.Sum:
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
		Next: "Set binary to the path of holdfast " + pin + " for Linux, or change binary_version. This step changed nothing."}
}

// CheckPinned returns an error if want uses anything that the binary of its pinned version lacks.
func CheckPinned(binary build.Support, want spec.Cluster) error {
	if p := CheckRelease(binary); p != nil {
		return p
	}
	lacks := lackedBy(binary, want)
	if len(lacks) == 0 {
		return nil
	}
	return &problem.Error{Field: "binary_version", What: "The pinned version is too old for this configuration", Err: ErrBinaryTooOld,
		Why:  "binary_version is " + want.BinaryVersion + ":\n  " + strings.Join(lacks, "\n  "),
		Next: "Raise binary_version, or remove those attributes. This step changed nothing."}
}

// UnknownPin refuses a version that is not known until something has been destroyed. destroyed says what.
func UnknownPin(destroyed string) problem.Error {
	return problem.Error{Field: "binary_version", What: "The pinned version is not known",
		Why:  "binary_version is not known until the apply, and " + destroyed + " before a missing version could be refused",
		Next: "Apply what binary_version depends on first, with -target."}
}

// checkUnknownPin refuses an unknown version while another provider may replace the machine of a server. If the apply then
// refused the version, that server would stay down.
func (u Update) checkUnknownPin() *problem.Error {
	replaced := u.mayBeReplaced()
	if !u.Unknown.Any("binary_version") || len(replaced) == 0 {
		return nil
	}
	return new(UnknownPin("the machine of server " + replaced[0] + " may be replaced"))
}
