// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvprefix

import (
	"strconv"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Terraform holds only normalized Unicode, but other clients may write any bytes.

// Placeholders stand for values that the state lacks. They are never written, although ignore_changes can put them into a plan.
const (
	binaryValue     = "(binary or unnormalized data)"
	undeclaredValue = "(not declared by this resource)"
	changedValue    = "(changed outside this resource)"
)

func isPlaceholder(value string) bool {
	return value == binaryValue || value == undeclaredValue || value == changedValue
}

func isText(s string) bool { return utf8.ValidString(s) && norm.NFC.IsNormalString(s) }

func encodeValue(value []byte) string {
	if !isText(string(value)) {
		return binaryValue
	}
	return string(value)
}

// encodeName quotes a name that would otherwise be taken for another.
func encodeName(name string) string {
	if isText(name) && decodeName(name) == name {
		return name
	}
	return strconv.QuoteToASCII(name)
}

// decodeName reverses encodeName.
func decodeName(encoded string) string {
	if name, err := strconv.Unquote(encoded); err == nil && encodeName(name) == encoded {
		return name
	}
	return encoded
}
