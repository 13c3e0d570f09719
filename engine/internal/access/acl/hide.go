// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// HiddenSecret replaces a secret in responses and logs.
const HiddenSecret = "<hidden>"

var uuids = lazyregexp.New(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}`)

// HideSecrets replaces each UUID in a text that is the secret of a token. People confuse secrets with accessor IDs, which look
// alike. accessorOf returns the accessor ID for a secret, or the empty string.
func HideSecrets(text string, accessorOf func(secret string) string) string {
	if strings.Count(text, "-") < 4 {
		return text
	}
	return uuids.ReplaceAllStringFunc(text, func(id string) string {
		for _, secret := range []string{strings.ToLower(id), id} {
			if accessor := accessorOf(secret); accessor != "" && accessor != secret {
				return HiddenSecret
			}
		}
		return id
	})
}
