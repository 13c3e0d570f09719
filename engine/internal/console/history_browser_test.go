// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console_test

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestBrowserHistory goes from the event of a deletion to its undo, and then tries a restore to a time, with markup in names and values.
func TestBrowserHistory(t *testing.T) {
	ctx, s := browser(t), newSite(t)
	cluster.Eventually(t, "the history", func() error {
		_, err := s.try("GET", "/v1/kv-history/?recurse", "")
		return err
	})
	// Until the token is stored, its changes have no accessor ID, and form a run of their own.
	cluster.Eventually(t, "the stored token", func() error {
		tokens, err := s.try("GET", "/v1/acl/tokens?stale", "")
		if err == nil && !strings.Contains(tokens, "Initial Management Token") {
			return errors.New("it is not listed")
		}
		return err
	})
	path := "/v1/kv/" + url.PathEscape("app/../"+markup+"?#%")
	s.call("PUT", path, "same\nfirst "+markup)
	s.call("PUT", path, "same\nsecond "+markup)
	s.call("PUT", "/v1/kv/app/other", "\xff")
	s.call("PUT", "/v1/kv/app/rewritten", "old")
	s.call("DELETE", "/v1/kv/app/?recurse", "")
	s.call("PUT", "/v1/kv/app/rewritten", "since")

	look := looks[3] // a dark phone
	p := open(t, ctx, s.client+"/ui", look.width, look.height, look.scheme)
	inspect := func(name string) {
		t.Helper()
		if eval[bool](p, `document.querySelector("img, #hit") !== null`) {
			t.Errorf("%s: text became markup", name)
		}
		p.check(s.client)
		p.keep("history-" + name)
	}
	p.logIn()
	p.press("Keys")
	p.press("History")
	p.shows("3 keys")
	p.shows("through web-1")
	inspect("prefix")

	p.shows(`1 overwrite, 3 deletions and 4 creations under "app/" in 6 requests`)
	p.press("Only deletions")
	p.press(`Undo only 3 deletions under "app/"`)
	p.shows("2 to create")
	p.shows("This is only a part of a run")
	inspect("part")
	p.press("Undo the whole run")
	p.shows("0 to create, 0 to change, 1 to delete")

	p.press("Timeline")
	p.shows(`A run of 1 overwrite`)
	p.until(`[...document.links].filter(a => a.textContent === "deletion").slice(0, 1).map(a => a.click()).length === 1`)
	p.shows("Events of the kind deletion")
	p.shows(`A recursive deletion of "app/"`)
	// One script finds and follows the link, because a refresh can move the rows between two steps.
	p.until(`[...document.links].filter(a => a.textContent.startsWith("Undo change")).slice(0, 1).map(a => a.click()).length === 1`)
	p.shows("It was written since.")
	p.shows("2 to create, 0 to change, 0 to delete")
	p.shows("+ second " + markup)
	inspect("diff")
	p.press("Restore 2 keys")
	p.shows("Restored 2 keys, and skipped 1")
	p.lacks("2 to create")
	if got := s.call("GET", path+"?raw&literal", ""); got != "same\nsecond "+markup {
		t.Errorf("the restored value is %q", got)
	}

	p.press("Undo this undo")
	p.shows("0 to create, 0 to change, 2 to delete")
	p.press("History")
	p.shows("3 keys")
	before := eval[string](p, `document.querySelectorAll("section + table time")[2].textContent`) // the write before the undo's two
	compare := func(typed string) {
		p.until(`[...document.querySelectorAll("form.toolbar input")].map(i => { i.value = ` + quote(typed) + `; i.form.requestSubmit(); }).length === 1`)
	}
	compare(strings.NewReplacer("T", " ", "Z", " UTC").Replace(before))
	p.shows("discard all later writes: 0 to create, 0 to change, 2 to delete")
	s.call("PUT", "/v1/kv/app/other", "newer")
	p.press("Delete 2 keys")
	p.shows(`"app/other" has changed since the diff`)

	p.press("History")
	p.press("app/../" + markup + "?#%")
	p.shows("- first " + markup)
	p.shows("@@ -1,2 +1,2 @@")
	inspect("key")
	if got := s.call("GET", "/v1/kv/app/other?raw", ""); got != "newer" {
		t.Errorf("the newer value has become %q", got)
	}
}
