// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"path"
	"regexp"
	"slices"
)

// instances holds the fields that are used from the API's aggregated list of instances.
type instances struct {
	Items map[string]struct { // by zone, "zones/us-east4-a"
		Instances []struct {
			Status string
			Tags   struct{ Items []string }
			// The first interface is the machine's primary one.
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

// choose returns the addresses of the running instances that match the query's zones and tag. The API has already
// filtered by label, but cannot filter by tag.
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
