// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package joinentry

import (
	"errors"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// GCE selects Compute Engine machines, as in "provider=gce label=role:holdfast".
type GCE struct {
	Project     string // defaults to this machine's project
	ZonePattern string // a regular expression for the whole name; defaults to all zones
	NetworkTag  string
	Labels      []Tag
	// Endpoint is the base URL of the API. It defaults to Google's.
	Endpoint string
	// CredentialsFile is empty for the Application Default Credentials.
	CredentialsFile string
}

func parseGCE(values map[string]string) (Selector, error) {
	labels, err := parseLabels(values)
	if err != nil {
		return Selector{}, err
	}
	s := &GCE{
		Project:         values["project_name"],
		ZonePattern:     values["zone_pattern"],
		NetworkTag:      values["tag_value"],
		Labels:          labels,
		Endpoint:        strings.TrimSuffix(values["endpoint"], "/"),
		CredentialsFile: values["credentials_file"],
	}
	if s.NetworkTag == "" && len(s.Labels) == 0 {
		return Selector{}, errors.New("it would match every machine in the project: specify label_key and label_value, or a tag_value")
	}
	return Selector{GCE: s}, nil
}

// labelKey matches the keys that Compute Engine allows. A filter cannot quote a key.
var labelKey = lazyregexp.New(`^[\p{L}\p{N}_-]+$`)

// parseLabels accepts Consul's label_key and label_value, and label=KEY:VALUE. A machine must have all of them.
func parseLabels(values map[string]string) (labels []Tag, _ error) {
	if values["label"] != "" {
		key, value, _ := strings.Cut(values["label"], ":")
		if !labelKey.MatchString(key) || value == "" {
			return nil, errors.New("label is not KEY:VALUE")
		}
		labels = append(labels, Tag{key, value})
	}
	key, value := values["label_key"], values["label_value"]
	switch {
	case key == "" && value == "":
		return labels, nil
	case key == "" || value == "":
		return nil, errors.New("specify both label_key and label_value")
	case !labelKey.MatchString(key):
		return nil, errors.New("label_key may contain only letters, digits, underscores and hyphens")
	}
	return append(labels, Tag{key, value}), nil
}
