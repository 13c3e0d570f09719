// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package hostfile

import (
	"crypto/hmac"
	"crypto/sha1" // required by the format, which uses it only to hide host names
	"encoding/base64"
	"strconv"
	"strings"
)

const standardPort = 22

// name returns a machine's name in known_hosts: HOST, or [HOST]:PORT for a port other than 22.
func name(host string, port int) string {
	host = strings.ToLower(host)
	if port == standardPort {
		return host
	}
	return "[" + host + "]:" + strconv.Itoa(port)
}

// of returns the lines that match a name in known_hosts form.
func (l Lines) of(name string) []Line {
	var all []Line
	for _, line := range l.Keys {
		if hashed(line.names) && matchHash(line.names, name) || !hashed(line.names) && matchList(line.names, name) {
			all = append(all, line)
		}
	}
	return all
}

const hashMagic = "|1|"

func hashed(names string) bool { return strings.HasPrefix(names, hashMagic) }

// matchHash compares a name with |1|SALT|HMAC-SHA1 of the name under the salt, both in base64.
func matchHash(names, name string) bool {
	salt, sum, _ := strings.Cut(strings.TrimPrefix(names, hashMagic), "|")
	key, err1 := base64.StdEncoding.DecodeString(salt)
	want, err2 := base64.StdEncoding.DecodeString(sum)
	if err1 != nil || err2 != nil || len(key) != sha1.Size {
		return false
	}
	mac := hmac.New(sha1.New, key)
	mac.Write([]byte(name))
	return hmac.Equal(mac.Sum(nil), want)
}

// matchList matches a name against comma-separated patterns. A matching pattern with the prefix ! rejects the name,
// regardless of the others.
func matchList(patterns, name string) bool {
	found := false
	for pattern := range strings.SplitSeq(strings.ToLower(patterns), ",") {
		pattern, negated := strings.CutPrefix(pattern, "!")
		if !matchPattern(pattern, name) {
			continue
		}
		if negated {
			return false
		}
		found = true
	}
	return found
}

// matchPattern supports * and ? as in ssh_config(5), "PATTERNS". Brackets are literal.
func matchPattern(pattern, s string) bool {
	// For backtracking, after is the pattern index following the last *, and from is the index in s at which it was
	// last tried.
	after, from := -1, 0
	p, i := 0, 0
	for i < len(s) {
		switch {
		case p < len(pattern) && pattern[p] == '*':
			p++
			after, from = p, i
		case p < len(pattern) && (pattern[p] == '?' || pattern[p] == s[i]):
			p++
			i++
		case after >= 0:
			from++
			p, i = after, from
		default:
			return false
		}
	}
	return strings.Trim(pattern[p:], "*") == ""
}
