// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// isPublicKey reports whether v is the content of an OpenSSH public key file: a type, the key and an optional comment, on
// one line. It rejects the options of authorized_keys and further lines, which could lift an observer's restrictions.
func isPublicKey(v string) bool {
	v = strings.TrimSpace(v)
	words := strings.Fields(v)
	if len(words) < 2 || strings.ContainsFunc(v, unicode.IsControl) || strings.Contains(words[0], "-cert-") {
		return false
	}
	kind := words[0]
	if !strings.HasPrefix(kind, "ssh-") && !strings.HasPrefix(kind, "ecdsa-") && !strings.HasPrefix(kind, "sk-") || strings.ContainsAny(kind, `,="`) {
		return false
	}
	key, err := base64.StdEncoding.DecodeString(words[1])
	head := append(binary.BigEndian.AppendUint32(nil, uint32(len(kind))), kind...)
	return err == nil && len(key) > len(head) && bytes.HasPrefix(key, head)
}

// checkObserverKeys never quotes a value, because it may be a private key that was given by mistake.
func checkObserverKeys(keys []string) *problem.Cause {
	for i, key := range keys {
		if !isPublicKey(key) {
			return &problem.Cause{What: RefusedSpec, Field: "observer_keys", Why: fmt.Sprintf("observer_keys[%d] is not an SSH public key", i),
				Next: "Use the content of a .pub file, such as \"ssh-ed25519 AAAA... ci\", without options."}
		}
	}
	return nil
}
