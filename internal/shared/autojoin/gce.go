// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"
)

// query selects Compute Engine machines, as in "provider=gce label=role:holdfast". Its keys follow Consul's cloud
// auto-join.
type query struct {
	project string // project_name; defaults to this machine's project
	zones   string // zone_pattern, a regular expression for the whole name; defaults to all zones
	tag     string // tag_value
	label   string // KEY:VALUE
	// endpoint is the base URL of the API. It defaults to Google's.
	endpoint string
	// credentials is credentials_file. If it is empty, this machine's service account is used.
	credentials string

	token *oauth2.Token // nil until it is needed
}

// identifier matches the keys of options and the names of providers.
var identifier = regexp.MustCompile(`^[\w-]+$`)

// parseQuery parses an entry. Its errors contain no value but the name of the provider: see Check.
func parseQuery(entry string) (query, error) {
	var q query
	for i, word := range strings.Fields(entry) {
		key, value, _ := strings.Cut(word, "=")
		if value == "" || !identifier.MatchString(key) || key == "provider" && !identifier.MatchString(value) {
			return q, fmt.Errorf("option %d is not KEY=VALUE: separate the options with spaces", i+1)
		}
		switch key {
		case "provider":
			if value != "gce" {
				return q, fmt.Errorf("provider=%s is not supported: use provider=gce, or a DNS name", value)
			}
		case "project_name":
			q.project = value
		case "zone_pattern":
			q.zones = value
		case "tag_value":
			q.tag = value
		case "label":
			q.label = value
		case "credentials_file":
			q.credentials = value
		case "endpoint":
			q.endpoint = strings.TrimSuffix(value, "/")
		default:
			return q, fmt.Errorf("option %d is unknown: use project_name, zone_pattern, tag_value, label and credentials_file", i+1)
		}
	}
	if key, value, ok := strings.Cut(q.label, ":"); q.label != "" && (!ok || key == "" || value == "") {
		return q, errors.New("label is not KEY:VALUE")
	}
	if q.tag == "" && q.label == "" {
		return q, errors.New("it would match every machine in the project: specify a label or a tag_value")
	}
	return q, nil
}

// filter returns the query as a filter expression of the API.
func (q *query) filter() string {
	terms := []string{`(status = "RUNNING")`}
	if q.label != "" {
		key, value, _ := strings.Cut(q.label, ":")
		terms = append(terms, fmt.Sprintf("(labels.%s = %q)", key, value))
	}
	return strings.Join(terms, " ")
}

const (
	requestTimeout  = 10 * time.Second
	maxResponseSize = 16 << 20
	maxPages        = 100
)

// hosts returns the internal addresses of the matching machines. It may return a partial list with an error.
func (q *query) hosts(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := q.authenticate(ctx); err != nil {
		return nil, err
	}
	var hosts, unreachable []string
	page := ""
	for range maxPages {
		address := cmp.Or(q.endpoint, "https://compute.googleapis.com/compute/v1") + "/projects/" + url.PathEscape(q.project) + "/aggregated/instances?" +
			url.Values{"filter": {q.filter()}, "pageToken": {page}, "returnPartialSuccess": {"true"}}.Encode()
		text, err := get(ctx, address, http.Header{"Authorization": {"Bearer " + q.token.AccessToken}})
		if err != nil {
			return hosts, q.advise(err)
		}
		var list instances
		if err := json.Unmarshal(text, &list); err != nil {
			return hosts, err
		}
		more, err := q.choose(&list)
		if err != nil {
			return hosts, err
		}
		hosts, unreachable = append(hosts, more...), append(unreachable, list.unreachable()...)
		if page = list.NextPageToken; page != "" {
			continue
		}
		if slices.Sort(unreachable); len(unreachable) > 0 {
			return hosts, fmt.Errorf("the list lacks the machines in %s, which Compute Engine cannot reach", strings.Join(slices.Compact(unreachable), ", "))
		}
		return hosts, nil
	}
	return hosts, fmt.Errorf("the list of machines has more than %d pages", maxPages)
}

// advise adds the remedy to an error of the API, and discards a token that was rejected.
func (q *query) advise(err error) error {
	e, ok := errors.AsType[*statusError](err)
	switch {
	case ok && e.code == http.StatusUnauthorized:
		q.token = nil
	case ok && e.code == http.StatusForbidden && !strings.HasSuffix(e.reason, "Exceeded"): // a rate limit is a 403 too
		q.token = nil // a new one may have more scopes
		return fmt.Errorf("%w. The service account needs compute.instances.list in project %s, and the scope compute.readonly or cloud-platform", err, q.project)
	}
	return err
}

// A statusError is a response other than 200, with Google's reason and message if it has them.
type statusError struct {
	code                  int
	host, reason, message string
}

func (e *statusError) Error() string {
	text := fmt.Sprintf("%s returned %d %s", e.host, e.code, http.StatusText(e.code))
	if e.reason != "" {
		text += fmt.Sprintf(" (%.64s)", e.reason)
	}
	if e.message != "" {
		text += fmt.Sprintf(": %.500s", strings.TrimSuffix(e.message, "."))
	}
	return text
}

func newStatusError(resp *http.Response) *statusError {
	var body struct {
		Error struct {
			Message string
			Errors  []struct{ Reason string }
		}
	}
	_ = json.NewDecoder(io.LimitReader(resp.Body, maxResponseSize)).Decode(&body) // the metadata server and proxies send text
	e := &statusError{code: resp.StatusCode, host: resp.Request.URL.Host, message: body.Error.Message}
	if len(body.Error.Errors) > 0 {
		e.reason = body.Error.Errors[0].Reason
	}
	return e
}

func get(ctx context.Context, address string, header http.Header) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return nil, err
	}
	r.Header = header
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // read-only
	if resp.StatusCode != http.StatusOK {
		return nil, newStatusError(resp)
	}
	return io.ReadAll(io.LimitReader(resp.Body, maxResponseSize))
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
