// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"maps"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
)

func TestOwnMetadataIsRefused(t *testing.T) {
	for _, key := range append([]string{MetaHostKeys}, ownMetadata...) {
		if machines.CheckMetadata(map[string]string{key: "x"}) == nil {
			t.Errorf("%s can be configured", key)
		}
	}
}

// Valid metadata and resource manager tags are read back as they were configured.
func FuzzDeclared(f *testing.F) {
	f.Add("startup-script", "a b\nc")
	f.Add("tagKeys/1", "tagValues/2")
	f.Fuzz(func(t *testing.T, key, value string) {
		want := map[string]string{key: value}
		managed, _ := SplitMetadata(declareMetadata(want))
		metadata := Instance{Metadata: managed}.declaredMetadata()
		if machines.CheckMetadata(want) == nil && !maps.Equal(metadata, want) {
			t.Errorf("the metadata is %q", metadata)
		}
		tags := ParseTags(OriginOf(*Origin{ID: "id", ResourceTags: TagsText(want)}.Description()).ResourceTags)
		if machines.CheckResourceTags(want) == nil && !maps.Equal(tags, want) {
			t.Errorf("the tags are %q", tags)
		}
	})
}
