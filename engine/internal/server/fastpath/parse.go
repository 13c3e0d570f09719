// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fastpath

import (
	"net/http"
	"net/textproto"
	"net/url"
	"strconv"
	"strings"
)

// maxHeaders is the maximum number of headers on the fast path.
const maxHeaders = 24

// parse fills in c.request from head, which holds the request line, the headers and the empty line. It returns false
// for any uncommon syntax. That does not reject the request: http.Server parses it again.
func (c *Conn) parse(head []byte) bool {
	rest := string(head[:len(head)-len("\r\n")]) // the only copy; all other strings are slices of it
	line, rest, _ := strings.Cut(rest, "\r\n")
	method, line, _ := strings.Cut(line, " ")
	target, version, _ := strings.Cut(line, " ")
	if version != "HTTP/1.1" || method != http.MethodGet && method != http.MethodPut && method != http.MethodDelete || !c.parseTarget(target) {
		return false
	}
	r := &c.request
	*r = *c.template
	r.Method, r.RequestURI, r.URL, r.Header = method, target, &c.url, c.header
	clear(c.header)
	c.left = 0
	host, length := false, false
	for n := 0; rest != ""; {
		line, rest, _ = strings.Cut(rest, "\r\n")
		name, value, ok := strings.Cut(line, ":")
		value = strings.Trim(value, " ")
		if !ok || !isName(name) || !isText(value) {
			return false
		}
		name = textproto.CanonicalMIMEHeaderKey(name)
		switch name {
		case "Host":
			if host || !isHost(value) {
				return false
			}
			r.Host, host = value, true
			continue
		case "Content-Length":
			v, err := strconv.ParseUint(value, 10, 63)
			if length || err != nil || v > bodyBytes {
				return false
			}
			c.left, length = int64(v), true
		case "Connection":
			if !strings.EqualFold(value, "keep-alive") {
				return false
			}
		case "Transfer-Encoding", "Trailer", "Expect", "Upgrade", "Te", "Pragma":
			return false
		}
		if _, twice := c.header[name]; twice || n == len(c.values) {
			return false
		}
		c.values[n] = value
		c.header[name] = c.values[n : n+1 : n+1]
		n++
	}
	r.ContentLength, r.Body = c.left, http.NoBody
	if c.left > 0 {
		r.Body = (*body)(c)
	}
	return host
}

// parseTarget sets the URL.
func (c *Conn) parseTarget(target string) bool {
	if target == "" || target[0] != '/' || strings.HasPrefix(target, "//") {
		return false
	}
	path, query, asked := strings.Cut(target, "?")
	if all(path, &plainInPath) && all(query, &plainInQuery) && (query != "" || !asked) {
		c.url = url.URL{Path: path, RawQuery: query}
		return true
	}
	u, err := url.ParseRequestURI(target)
	if err != nil {
		return false
	}
	c.url = *u
	return true
}

// set is a set of bytes.
type set [256]bool

func setOf(special string) (s set) {
	for c := '0'; c <= 'z'; c++ {
		s[c] = c <= '9' || c >= 'A' && c <= 'Z' || c >= 'a'
	}
	for _, c := range []byte(special) {
		s[c] = true
	}
	return s
}

var (
	plainInPath  = setOf("/-_.~")
	plainInQuery = setOf("/-_.~=&")
	inName       = setOf("-_")
	inHost       = setOf("-_.:[]")
)

func all(s string, in *set) bool {
	for i := range len(s) {
		if !in[s[i]] {
			return false
		}
	}
	return true
}

func isName(s string) bool { return s != "" && all(s, &inName) }
func isHost(s string) bool { return s != "" && all(s, &inHost) }

// isText reports whether s consists of printable ASCII.
func isText(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// noLineEnd keeps a header value on one line.
var noLineEnd = strings.NewReplacer("\r", " ", "\n", " ")

func appendHeader(b []byte, name, value string) []byte {
	if strings.ContainsAny(value, "\r\n") {
		value = noLineEnd.Replace(value)
	}
	b = append(append(append(b, name...), ": "...), value...)
	return append(b, "\r\n"...)
}
