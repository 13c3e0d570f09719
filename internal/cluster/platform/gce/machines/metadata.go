// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package machines

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// ownMetadata maps the metadata keys that Holdfast controls to what determines them.
var ownMetadata = map[string]string{
	"ssh-keys":                "gce.public_key",
	"sshKeys":                 "gce.public_key", // the deprecated spelling
	"enable-oslogin":          "gce.os_login",
	"block-project-ssh-keys":  "gce.block_project_ssh_keys",
	"enable-guest-attributes": "Holdfast, which reads host keys from guest attributes",
}

var (
	metadataKeyRE = lazyregexp.New(`^[a-zA-Z0-9_-]{1,127}$`)
	resourceTagRE = lazyregexp.New(`^tagKeys/[0-9]{1,20}=tagValues/[0-9]{1,20}$`)
)

const (
	maxMetadataValue = 256 << 10 // Google's limit
	maxMetadata      = 480 << 10 // Google allows 512 KiB, including Holdfast's own entries
	maxResourceTags  = 25        // they must fit in an instance's description
)

// CheckMetadata validates Cluster.Metadata. The error contains no value, which could be sensitive.
func CheckMetadata(metadata map[string]string) error {
	total := 0
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		total += len(key) + len(metadata[key])
		switch {
		case ownMetadata[key] != "":
			return fmt.Errorf("%q is set by %s", key, ownMetadata[key])
		case strings.HasPrefix(key, "holdfast-"):
			return fmt.Errorf("%q starts with holdfast-, which is reserved", key)
		case !metadataKeyRE.MatchString(key):
			return fmt.Errorf("%q is not a key of up to 127 letters, digits, - and _", key)
		case len(metadata[key]) > maxMetadataValue, total > maxMetadata:
			return fmt.Errorf("%q exceeds the limit of %d KiB per value and %d KiB in total", key, maxMetadataValue>>10, maxMetadata>>10)
		}
	}
	return nil
}

// CheckResourceTags validates Cluster.ResourceTags.
func CheckResourceTags(tags map[string]string) error {
	if len(tags) > maxResourceTags {
		return fmt.Errorf("it has %d tags, but at most %d are supported", len(tags), maxResourceTags)
	}
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		if !resourceTagRE.MatchString(key + "=" + tags[key]) {
			return fmt.Errorf("%q = %q are not the IDs of a tag key and a tag value", key, tags[key])
		}
	}
	return nil
}
