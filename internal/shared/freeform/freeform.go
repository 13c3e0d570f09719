// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package freeform decides which values of a node's configuration may hold a secret. Terraform does not tell a provider which
// values are sensitive, so the texts about changes show neither these nor their digests.
package freeform

import (
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// plan.TestEveryTextIsClassified fails for a new attribute.
var attributes = lazyregexp.New(`^(node_meta\.|http_config\.response_headers\.|log_sinks\..*\.address$|stores\..*\.attrs$|` +
	`backup\.destination$|tls\.rotation$|gossip_key_version$|dns_token_version$)`)

// Mask returns the value of an attribute, or agentapi.Hidden. An empty value stays empty.
func Mask(attribute, value string) string {
	if value != "" && attributes.MatchString(attribute) {
		return agentapi.Hidden
	}
	return value
}

var userInfo = lazyregexp.New(`://.*@`)

// URL returns a URL without the parts that can hold credentials: its user, query and fragment. It need not be valid. Any
// other text, such as the path of a file, is returned unchanged.
func URL(text string) string {
	if !strings.Contains(text, "://") {
		return text
	}
	end := strings.IndexAny(text, "?#")
	switch {
	case end < 0:
		end = len(text)
	case strings.Contains(text[end:], "@"): // the separator may be a part of a password
		return agentapi.Hidden
	}
	return userInfo.ReplaceAllString(text[:end], "://")
}
