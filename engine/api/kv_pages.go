// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
)

// Headers of a page of keys. Consul sends neither, and returns the whole list.
const (
	// MoreHeader is "true" if further keys follow the page, and otherwise "false".
	MoreHeader = "Holdfast-More"
	// NextHeader is the ?after of the next page, escaped for a URL's query. It is the last name in this page.
	NextHeader = "Holdfast-Next"
)

// MaxPageLimit is the largest number of keys in a page.
const MaxPageLimit = 10_000

// A Page selects a part of a list.
type Page struct {
	// Limit is the largest number of keys to return. 0 and values above MaxPageLimit select MaxPageLimit. A page of large
	// values may have fewer keys although more follow.
	Limit int
	// After omits this key and all that sort before it. It need not exist.
	After string
}

// PageMeta describes a page. Each page reflects the state at the time of its request.
type PageMeta struct {
	Meta
	// More reports whether further keys follow. If so, Next selects them.
	More bool
	Next Page
	// Position is the state of the whole prefix. Client.Changes since the position of the first page brings a copy that was
	// read in pages up to date.
	Position Position
	// Unpaged means that the server does not support pages, as Consul does not. The result then has all keys after Page.After.
	Unpaged bool
}

// ListPage is like List, for one page.
func (c *Client) ListPage(ctx context.Context, prefix string, page Page, o Read) ([]KVPair, PageMeta, error) {
	q := o.query()
	q.Set("recurse", "")
	return readPage(ctx, c, prefix, page, q, func(p KVPair) string { return p.Key })
}

// KeysPage is like Keys, for one page.
func (c *Client) KeysPage(ctx context.Context, prefix, separator string, page Page, o Read) ([]string, PageMeta, error) {
	q := o.query()
	q.Set("keys", "")
	if separator != "" {
		q.Set("separator", separator)
	}
	return readPage(ctx, c, prefix, page, q, func(name string) string { return name })
}

func readPage[T any](ctx context.Context, c *Client, prefix string, page Page, q url.Values, name func(T) string) ([]T, PageMeta, error) {
	if page.Limit == 0 {
		page.Limit = MaxPageLimit
	}
	q.Set("limit", strconv.Itoa(page.Limit))
	if page.After != "" {
		q.Set("after", page.After)
	}
	all, h, err := readArray[T](ctx, c, prefix, q)
	if err != nil {
		return nil, PageMeta{}, err
	}
	m := PageMeta{Meta: meta(h), More: h.Get(MoreHeader) == "true", Position: position(h), Unpaged: h.Get(MoreHeader) == ""}
	if m.Unpaged {
		all = slices.DeleteFunc(all, func(one T) bool { return name(one) <= page.After })
	}
	if m.More {
		after, err := url.QueryUnescape(h.Get(NextHeader))
		if err != nil || after <= page.After {
			return nil, PageMeta{}, fmt.Errorf("the page of the keys under %q has the invalid header %s: %q", prefix, NextHeader, h.Get(NextHeader))
		}
		m.Next = Page{Limit: page.Limit, After: after}
	}
	return all, m, nil
}

// readArray reads a list of keys. It is empty if no key has the prefix.
func readArray[T any](ctx context.Context, c *Client, prefix string, q url.Values) (all []T, _ http.Header, _ error) {
	body, h, found, err := c.call(ctx, request{method: http.MethodGet, path: kvPath + prefix, query: q})
	if err != nil || !found {
		return nil, h, err
	}
	if err := json.Unmarshal(body, &all); err != nil {
		return nil, h, fmt.Errorf("cannot parse the keys under %q: %w", prefix, err)
	}
	return all, h, nil
}
