// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"context"
	"flag"
	"fmt"
	"runtime/debug"
	"strings"

	buildinfo "github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

var versionCommand = Command{
	Synopsis: "Print the version",
	Usage:    "[options]",
	Help: `Prints the version of this binary and the revision that it was built from. Run as consul, it
first prints the release of Consul whose API it implements.

  $ holdfast version
  $ holdfast version -format json`,
	Define: func(env *Env, flags *flag.FlagSet) Action {
		asJSON := flags.Bool("json", false, "print JSON")
		formatFlag(flags)
		return WithoutArgs(func(context.Context) error {
			if env.Profile.Has(profile.ConsulVersion) { // scripts compare the version with Consul's releases
				return printConsulVersion(env, *asJSON)
			}
			if *asJSON {
				return PrintJSON(env.Stdout, versionOf(env.Version))
			}
			fmt.Fprintln(env.Stdout, "holdfast "+versionLine(env.Version))
			return nil
		})
	},
}

func printConsulVersion(env *Env, asJSON bool) error {
	if !asJSON {
		fmt.Fprintf(env.Stdout, "Consul v%s\nCompatible API of holdfast %s\n", buildinfo.ConsulVersion, versionLine(env.Version))
		return nil
	}
	b := versionOf(env.Version)
	b.Version, b.Prerelease = buildinfo.ConsulVersion, ""
	return PrintJSON(env.Stdout, struct {
		build
		HoldfastVersion string
	}{b, env.Version})
}

// build describes a version with Consul's field names. Unknown fields are empty.
type build struct{ Version, Revision, Prerelease, BuildDate string }

func versionOf(version string) (b build) {
	b.Version, b.Prerelease, _ = strings.Cut(version, "-")
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Revision = s.Value[:min(12, len(s.Value))]
		case "vcs.time":
			b.BuildDate = s.Value
		}
	}
	return b
}

// versionLine returns the version, followed by the revision if it is known.
func versionLine(version string) string {
	if b := versionOf(version); b.Revision != "" {
		return version + " (" + b.Revision + ")"
	}
	return version
}
