// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
)

// A gceQuery lists Compute Engine machines.
type gceQuery struct {
	joinentry.GCE
	session gceSession // zero until it is needed
}

// filter returns the query as a filter expression of the API.
func (q *gceQuery) filter() string {
	terms := []string{`(status = "RUNNING")`}
	for _, l := range q.Labels {
		terms = append(terms, fmt.Sprintf("(labels.%s = %q)", l.Key, l.Value))
	}
	return strings.Join(terms, " ")
}

func (q *gceQuery) hosts(ctx context.Context, client *http.Client) ([]string, error) {
	if err := q.authenticate(ctx); err != nil {
		return nil, err
	}
	var hosts, unreachable []string
	err := eachPage(func(cursor string) (string, error) {
		list, err := q.page(ctx, client, cursor)
		if err != nil {
			return "", err
		}
		more, err := q.choose(&list)
		hosts = append(hosts, more...)
		unreachable = append(unreachable, list.unreachable()...)
		return list.NextPageToken, err
	})
	if err == nil && len(unreachable) > 0 {
		slices.Sort(unreachable)
		err = fmt.Errorf("the list lacks the machines in %s, which Compute Engine cannot reach", strings.Join(slices.Compact(unreachable), ", "))
	}
	return hosts, err
}

func (q *gceQuery) page(ctx context.Context, client *http.Client, cursor string) (instances, error) {
	project := q.session.endpoint + "/projects/" + url.PathEscape(q.session.project)
	parameters := url.Values{"filter": {q.filter()}, "pageToken": {cursor}, "returnPartialSuccess": {"true"}}
	header := http.Header{"Authorization": {"Bearer " + q.session.token.AccessToken}}
	text, err := get(ctx, client, project+"/aggregated/instances?"+parameters.Encode(), header)
	if err != nil {
		return instances{}, q.advise(err)
	}
	var list instances
	err = json.Unmarshal(text, &list)
	return list, err
}

// advise adds the remedy to an error of the API, and discards a token that was rejected.
func (q *gceQuery) advise(err error) error {
	e, ok := errors.AsType[*statusError](err)
	switch {
	case ok && e.code == http.StatusUnauthorized:
		q.session.token = nil
	case ok && e.code == http.StatusForbidden && !strings.HasSuffix(e.reason, "Exceeded"): // a rate limit is a 403 too
		q.session.token = nil // a new one may have more scopes
		return fmt.Errorf("%w. %s needs compute.instances.list in project %s, and the scope compute.readonly or cloud-platform", err, q.principal(), q.session.project)
	}
	return err
}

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
func (q *gceQuery) choose(list *instances) (hosts []string, err error) {
	zones := regexp.MustCompile("")
	if q.ZonePattern != "" {
		if zones, err = regexp.Compile("^(?:" + q.ZonePattern + ")$"); err != nil {
			return nil, err
		}
	}
	for name, in := range list.Items {
		if !zones.MatchString(path.Base(name)) {
			continue
		}
		for _, i := range in.Instances {
			if i.Status == "RUNNING" && len(i.NetworkInterfaces) > 0 && (q.NetworkTag == "" || slices.Contains(i.Tags.Items, q.NetworkTag)) {
				hosts = append(hosts, i.NetworkInterfaces[0].NetworkIP)
			}
		}
	}
	slices.Sort(hosts)
	return hosts, nil
}
