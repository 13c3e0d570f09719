// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package redact removes what may be a secret from text that leaves a cluster in a support bundle. Logs and status are written
// without secrets, so this is about what an operator or a client has put in the wrong place.
package redact

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// Placeholder replaces what was removed.
const Placeholder = "REDACTED"

var (
	anyURL = lazyregexp.New(`[A-Za-z][A-Za-z0-9+.-]*://[^\s"]*[^\s"\\:,;)]`)
	uuid   = lazyregexp.New(`(?i)([0-9a-f]{8})(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	// aclPath matches a path of the ACL API whose last part a client has chosen.
	aclPath    = lazyregexp.New(`(/v1/acl/[a-z-]+/)[^\s"\\]+`)
	jsonString = lazyregexp.New(`"(?:[^"\\]|\\.)*"`)
	// secretKey matches the configuration keys whose values are secrets, fingerprints of secrets, or arbitrary text.
	secretKey = lazyregexp.New(`^encrypt$|(^|[._])(tokens?|secrets?|password|passphrase|credentials?|key|headers?|meta)($|[._])`)
	// joinArgument matches the arguments of cloud auto-join.
	joinArgument = lazyregexp.New(`(\w+)=("[^"]*"|\S*)`)
)

// URLs removes the user, the query and the fragment of every URL in a text. It also removes the path of a web address, in
// which webhooks have their secret.
func URLs(text string) string {
	return anyURL.ReplaceAllStringFunc(text, func(url string) string {
		scheme, rest, _ := strings.Cut(url, "://")
		ends := "?#"
		if strings.HasPrefix(strings.ToLower(scheme), "http") {
			ends = "?#/"
		}
		if user, host, ok := strings.CutLast(rest, "@"); ok {
			if strings.ContainsAny(user, ends) { // either side may be a secret
				return scheme + "://" + Placeholder
			}
			rest = Placeholder + "@" + host
		}
		if end := strings.IndexAny(rest, ends); end >= 0 && end < len(rest)-1 {
			rest = rest[:end+1] + Placeholder
		}
		return scheme + "://" + rest
	})
}

// JSON applies URLs to every string of a valid document.
func JSON(document []byte) []byte {
	return jsonString.Compiled().ReplaceAllFunc(document, func(literal []byte) []byte {
		var text string
		if !bytes.Contains(literal, []byte("://")) || json.Unmarshal(literal, &text) != nil {
			return literal
		}
		redacted, _ := json.Marshal(URLs(text)) // a string always encodes
		return redacted
	})
}

// LogLine is URLs for a line of a log. It also shortens every UUID to its first eight digits, which still identify it: a client
// may have sent a secret in place of an ID.
func LogLine(line string) string {
	line = uuid.ReplaceAllString(URLs(line), "$1-"+Placeholder)
	return aclPath.ReplaceAllString(line, "${1}"+Placeholder)
}

// ConfigValue returns the value of a configuration key as it may be shown.
func ConfigValue(key, value string) string {
	switch {
	case key == "retry_join", key == "retry_join_wan", key == "start_join_wan":
		return joinArgument.ReplaceAllStringFunc(value, func(argument string) string {
			if name, _, _ := strings.Cut(argument, "="); name != "provider" {
				return name + "=" + Placeholder
			}
			return argument
		})
	case secretKey.MatchString(key) && !isPathOrSwitch(key):
		return Placeholder
	}
	return URLs(value)
}

// isPathOrSwitch reports whether a key only says where a secret is, or how it is treated. The names in a map are a user's, so
// they say nothing.
func isPathOrSwitch(key string) bool {
	inMap := strings.Contains(key, "meta.") || strings.Contains(key, "headers.")
	return !inMap && (strings.HasSuffix(key, "_file") || strings.HasPrefix(key, "acl.enable_"))
}
