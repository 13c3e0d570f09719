// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"strings"
	"uuid"
)

// HiddenSecret replaces a secret in responses and logs.
const HiddenSecret = "<hidden>"

// uuidShape has the length and the dashes of a UUID.
const uuidShape = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"

// HideSecrets replaces each UUID in a text that is the secret of a token. People confuse secrets with accessor IDs, which look
// alike. accessorOf returns the accessor ID for a secret, or the empty string.
func HideSecrets(text string, accessorOf func(secret string) string) string {
	var shown strings.Builder
	copied := 0 // the length of the text that shown stands for
	for at := indexUUID(text, 0); at >= 0; at = indexUUID(text, at+len(uuidShape)) {
		if isSecret(text[at:at+len(uuidShape)], accessorOf) {
			shown.WriteString(text[copied:at])
			shown.WriteString(HiddenSecret)
			copied = at + len(uuidShape)
		}
	}
	if copied == 0 {
		return text
	}
	return shown.String() + text[copied:]
}

func isSecret(id string, accessorOf func(secret string) string) bool {
	for _, secret := range []string{strings.ToLower(id), id} {
		if accessor := accessorOf(secret); accessor != "" && accessor != secret {
			return true
		}
	}
	return false
}

// indexUUID returns the position of the first UUID that starts at from or later, or -1. A regular expression would take milliseconds
// for the rules of a long policy, which the timeline checks after each update.
func indexUUID(text string, from int) int {
	for at := from; at+len(uuidShape) <= len(text); at++ {
		id := text[at : at+len(uuidShape)]
		if id[8] != '-' || id[13] != '-' || id[18] != '-' || id[23] != '-' {
			continue
		}
		if _, err := uuid.Parse(id); err == nil {
			return at
		}
	}
	return -1
}
