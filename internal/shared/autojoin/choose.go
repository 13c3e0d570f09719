// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"path"
	"regexp"
	"slices"
)

// instances is what is read of the API's answer.
type instances struct {
	Items map[string]struct { // by zone, "zones/us-east4-a"
		Instances []struct {
			Status string
			Tags   struct{ Items []string }
			// The first interface is the one that a machine was made with.
			NetworkInterfaces []struct{ NetworkIP string }
		}
		Warning struct{ Code string }
	}
	NextPageToken string
	Unreachables  []string
}

// unreachable returns the zones that are missing from a partial list.
func (list *instances) unreachable() (zones []string) {
	for _, name := range list.Unreachables {
		zones = append(zones, path.Base(name))
	}
	for name, in := range list.Items {
		if in.Warning.Code == "UNREACHABLE" {
			zones = append(zones, path.Base(name))
		}
	}
	return zones
}

// choose are the addresses of those that the query means. The API has chosen by label already, and knows no tags.
func (q *query) choose(list *instances) (hosts []string, err error) {
	zones := regexp.MustCompile("")
	if q.zones != "" {
		if zones, err = regexp.Compile("^(?:" + q.zones + ")$"); err != nil {
			return nil, err
		}
	}
	for name, in := range list.Items {
		if !zones.MatchString(path.Base(name)) {
			continue
		}
		for _, i := range in.Instances {
			if i.Status == "RUNNING" && len(i.NetworkInterfaces) > 0 && (q.tag == "" || slices.Contains(i.Tags.Items, q.tag)) {
				hosts = append(hosts, i.NetworkInterfaces[0].NetworkIP)
			}
		}
	}
	slices.Sort(hosts)
	return hosts, nil
}
