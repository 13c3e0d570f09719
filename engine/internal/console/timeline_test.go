// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console_test

import (
	"net/url"
	"regexp"
	"strconv"
	"testing"
)

// The timeline shows names as text, and only to a token that may read them.
func TestBrowserTimeline(t *testing.T) {
	ctx, s := browser(t), newSite(t)
	s.call("PUT", "/v1/catalog/register", `{"Node": `+quote(markup)+`, "Address": "192.0.2.1", "Check": {"Name": "disk", "Status": "critical"}}`)
	s.call("PUT", "/v1/kv/"+url.PathEscape(markup+"/k"), "v")
	s.call("DELETE", "/v1/kv/"+url.PathEscape(markup)+"?recurse", "")
	policy := s.call("PUT", "/v1/acl/policy", `{"Name": "mistake", "Description": `+quote(markup)+`}`)
	s.call("DELETE", "/v1/acl/policy/"+regexp.MustCompile(`"ID":"(.*?)"`).FindStringSubmatch(policy)[1], "")
	for _, i := range []int{0, 3} { // a light desktop and a dark phone
		look := looks[i]
		t.Run(look.name, func(t *testing.T) {
			p := open(t, ctx, s.client+"/ui", look.width, look.height, look.scheme)
			p.press("Timeline")
			p.shows("The server started")
			p.shows("ACLs may hide others")
			if eval[bool](p, `document.body.innerText.includes("recursive deletion")`) {
				t.Error("a deletion is shown without a token")
			}
			p.logIn()
			p.shows("A recursive deletion of " + strconv.Quote(markup) + " removed 1 key.")
			p.shows("through node web-1")
			p.shows("holdfast acl policy restore")
			p.shows(markup)
			p.until(`document.querySelector("tbody time")?.textContent.endsWith("Z")`)
			if eval[bool](p, `document.querySelector("img, #hit") !== null`) {
				t.Error("text became markup")
			}
			p.check(s.client)
			p.keep("app-timeline-" + look.name)
			// One script finds and follows the link, because a refresh can move the rows between two steps.
			p.until(`[...document.links].filter(a => a.textContent === "deletion").slice(0, 1).map(a => a.click()).length === 1`)
			p.shows("Events of the kind deletion.")
			p.shows("1 event.")
		})
	}
}
