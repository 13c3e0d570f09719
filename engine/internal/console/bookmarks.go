// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"maps"
	"net/url"
	"slices"
	"strings"
)

// bookmarked returns the fragment of the page that replaces a URL of Consul's UI, /ui/DC/SECTION/... The console shows only the
// local datacenter, so a bookmark of another one leads to a page that says so. Otherwise a user could edit the wrong key.
func bookmarked(u *url.URL, local string) (page string, ok bool) {
	var path []string
	for segment := range strings.SplitSeq(strings.TrimPrefix(u.EscapedPath(), "/ui/"), "/") {
		name, _ := url.PathUnescape(segment) // EscapedPath is valid
		path = append(path, name)
	}
	// An admin partition (_), a namespace (~) and a peer (:) can precede the datacenter.
	dc := slices.IndexFunc(path, func(name string) bool { return strings.IndexAny(name, "_~:") != 0 })
	if dc < 0 || path[dc] == "" {
		return "", false
	}
	scope := slices.DeleteFunc(slices.Clone(path[:dc+1]), func(name string) bool { return name == "_default" || name == "~default" })
	place := strings.Join(scope, "/")
	page, known := pageOf(path[dc+1:], u.Query().Get("filter"))
	switch {
	case strings.EqualFold(place, local), place == "settings":
		return page, true
	case known:
		return fragment("elsewhere", url.Values{"place": {place}, "local": {local}, "page": {page}}), true
	}
	return "", false
}

// pageOf returns the page for the path after the datacenter. That is the overview if Consul has no such section.
func pageOf(path []string, find string) (page string, known bool) {
	at := slices.Concat(path, make([]string, 5)) // missing segments are empty
	section, name, tab := at[0], at[1], at[2]
	switch {
	case section == "services" && tab == "instances" && at[4] != "":
		return fragment("instance", url.Values{"node": {at[3]}, "id": {at[4]}}), true
	case (section == "services" || section == "routing-config") && name != "":
		return fragment("service", url.Values{"name": {name}}), true
	case section == "nodes" && tab == "lock-sessions":
		return fragment("sessions", url.Values{"node": {name}}), true
	case section == "nodes" && name != "":
		return fragment("catalog-node", url.Values{"name": {name}}), true
	case section == "services", section == "nodes":
		return fragment(section, url.Values{"find": {find}}), true
	case section == "kv":
		return pageOfKey(strings.Join(path[1:], "/")), true
	case section == "acls" && name == "policies" && tab != "" && tab != "create":
		return fragment("policy", url.Values{"id": {tab}}), true
	case section == "acls":
		return "#/acls", true
	case section == "intentions":
		return "#/services", true
	}
	return "#/", section == "overview" || section == "peers"
}

// pageOfKey returns the page for KEY/edit, PREFIX/create or PREFIX.
func pageOfKey(path string) string {
	if key, ok := strings.CutSuffix(path, "/edit"); ok {
		return fragment("key", url.Values{"key": {key}})
	}
	prefix := strings.TrimSuffix("/"+path, "/create")
	prefix = strings.TrimSuffix(prefix, "/") + "/"
	return fragment("keys", url.Values{"prefix": {prefix[1:]}})
}

// fragment is like route in widgets.js.
func fragment(view string, parameters url.Values) string {
	maps.DeleteFunc(parameters, func(_ string, values []string) bool { return values[0] == "" })
	return strings.TrimSuffix("#/"+view+"?"+parameters.Encode(), "?")
}
