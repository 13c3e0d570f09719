// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

func TestOptionsNameTheirRevisions(t *testing.T) {
	latest := build.Own().Revision
	for _, o := range optionLifecycles {
		if o.Since < build.RevisionLineage || o.Since > latest {
			t.Errorf("%s needs a tag since with the build.Revision that adds it; the latest is %d", o.Key, latest)
		}
	}
	eachOption("", reflect.ValueOf(Options{}), func(key string, tag reflect.StructTag, _ reflect.Value) {
		o, _ := optionLifecycles.Find(key)
		text, tagged := tag.Lookup("reload")
		if tagged && (text != strconv.Itoa(int(o.Reload)) || o.Reload < o.Since || o.Reload > latest) {
			t.Errorf("%s has the tag reload:%q, want a revision from %d to %d", key, text, o.Since, latest)
		}
	})
}

// releasedRevisions has the revision of each folder in test/released.
var releasedRevisions = map[string]build.Revision{
	"38dbf5e":  build.RevisionFirst,
	"73de1d1":  build.RevisionClients,
	"4da97906": build.RevisionLineage,
	"99c45a1f": build.RevisionObservers,
	"2a9bb818": build.RevisionTokens,
	"cca7420e": build.RevisionRates,
	"6b83bfd4": build.RevisionMove,
}

// A release has exactly the options up to its revision. This fails for a new option that copies the tag of an old one.
func TestOptionRevisionsMatchReleases(t *testing.T) {
	paths, err := filepath.Glob("../../test/released/*/schema.txt")
	if err != nil || len(paths) != len(releasedRevisions) {
		t.Fatalf("releasedRevisions must list the releases of %q (%v)", paths, err)
	}
	for _, path := range paths {
		schema, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		revision := releasedRevisions[filepath.Base(filepath.Dir(path))]
		for _, o := range optionLifecycles {
			released := strings.Contains(string(schema), "\nresource holdfast_cluster."+o.Key+":") ||
				strings.Contains(string(schema), "\nresource holdfast_client_pool."+o.Key+":")
			if released != (o.Since <= revision) {
				t.Errorf("%s is tagged since:\"%d\", but in revision %d it exists = %t (%s)", o.Key, o.Since, revision, released, path)
			}
		}
	}
}
