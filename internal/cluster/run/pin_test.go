// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// binaryFiles is a platform whose nodes have only a binary.
type binaryFiles struct {
	platform.Platform

	files map[string]string
}

func (p binaryFiles) Node(name string) platform.Communicator {
	return binaryFile{content: p.files[name]}
}

type binaryFile struct {
	platform.Communicator

	content string
}

func (f binaryFile) ReadBinary(context.Context) ([]byte, error) {
	if f.content == "" {
		return nil, os.ErrNotExist
	}
	return []byte(f.content), nil
}

func TestPinnedBinary(t *testing.T) {
	binary := func(release build.Release, version string) string { // a literal would be found in this test's binary
		return fmt.Sprintf("holdfast-supports: level=%d revision=%d; holdfast-version:%s;", formatlevel.Floor, release, version)
	}
	var (
		old     = binary(build.Previous, "1.3.0")
		rebuilt = old + " another build"
		next    = binary(build.Current, "1.4.0")
		dev     = binary(build.Current, "1.4.0-dev")
		tooOld  = binary(build.Previous-1, "1.2.0")
	)
	type three = [3]string
	all := three{old, old, old}
	for name, tc := range map[string]struct {
		pin, local, applied string
		explicit            bool
		reported, files     three
		want                string
		err                 error
	}{
		"no pin":                       {local: next, reported: all, want: next},
		"a new provider":               {pin: "1.3.0", local: next, reported: all, files: all, want: old},
		"another build of the version": {pin: "1.3.0", local: rebuilt, reported: all, files: all, want: old},
		"an explicit build":            {pin: "1.3.0", local: rebuilt, explicit: true, reported: all, want: rebuilt},
		"an explicit other version":    {pin: "1.3.0", local: next, explicit: true, reported: all, files: all, err: plan.ErrNoPinnedBinary},
		"an upgrade":                   {pin: "1.4.0", local: next, reported: all, files: all, want: next},
		"a version that no one has":    {pin: "1.3.1", local: next, reported: all, files: all, err: plan.ErrNoPinnedBinary},
		"one intact file":              {pin: "1.3.0", local: next, reported: all, files: three{rebuilt, "", old}, want: old},
		"no intact file":               {pin: "1.3.0", local: next, reported: all, files: three{rebuilt, rebuilt}, err: plan.ErrNoPinnedBinary},
		"a minority":                   {pin: "1.3.0", local: next, reported: three{rebuilt, old, old}, files: three{rebuilt, old}, want: old},
		"no majority":                  {pin: "1.3.0", local: next, files: three{rebuilt, old}, err: plan.ErrNoPinnedBinary},
		"one voice":                    {pin: "1.3.0", local: next, reported: three{rebuilt}, files: three{rebuilt}, err: plan.ErrNoPinnedBinary},
		"replaced files":               {pin: "1.3.0", local: old, applied: old, reported: three{rebuilt, rebuilt, rebuilt}, want: old},
		"a failed upgrade":             {pin: "1.3.0", local: next, applied: old, reported: three{next, next, old}, files: three{2: old}, want: old},
		"a development build":          {pin: "1.4.0", local: old, applied: dev, files: three{dev}, want: dev},
		"and its release":              {pin: "1.4.0", local: next, applied: dev, files: three{dev}, want: next},
		"stopped agents":               {pin: "1.3.0", local: next, files: all, want: old},
		"an older release":             {pin: "1.2.0", local: tooOld, err: plan.ErrBinaryTooOld},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for _, variable := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
				t.Setenv(variable, dir)
			}
			p := binaryFiles{files: map[string]string{}}
			b := Binaries{Local: filepath.Join(dir, "local"), Installed: plan.Installed{Servers: map[string]plan.Build{}}, Platform: p}
			if err := writeExecutable(b.Local, []byte(tc.local)); err != nil {
				t.Fatal(err)
			}
			for i, node := range []string{"a", "b", "c"} {
				p.files[node] = tc.files[i]
				b.Installed.Servers[node] = plan.Build{}
				if content := []byte(tc.reported[i]); len(content) > 0 {
					b.Installed.Servers[node] = plan.Build{Sum: sumOf(content), Version: build.VersionIn(content)}
				}
			}
			b.Installed.Applied = plan.Build{Sum: sumOf([]byte(tc.applied)), Version: build.VersionIn([]byte(tc.applied))}
			want := spec.Cluster{BinaryVersion: tc.pin}
			if tc.explicit {
				want.Binary = b.Local
			}
			path, err := b.For(t.Context(), want)
			got, _ := os.ReadFile(path)
			if !errors.Is(err, tc.err) || (err == nil && string(got) != tc.want) {
				t.Errorf("got %q, %v; want %q, %v", got, err, tc.want, tc.err)
			}
		})
	}
}
